"""The controller of a live view, and the parts that every kind of view has. Start with ``controller``.

``refresher`` owns the threads and the visibility, ``event_digest`` the cluster's events, ``recorder`` the film, and
``controls`` the buttons. ``source`` declares what differs between the kinds of view. A source has a ``subject``, which
is what the user follows, and ``replays``.
"""
