"""User-defined services, which run on every node of a full cluster. See ``docs/applications/services.md``.

A user's service shares the class validation (``usercode/runtime/class_contract.py``), value encoding, state outline,
request history and output capture (``usercode/runtime/output_capture.py``) of protocols. ``client/service_calls.py``
holds the one routing to a key's owner.
"""
