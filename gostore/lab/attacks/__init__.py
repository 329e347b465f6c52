"""The adversary of the protocol labs. It decides the fate of every message, and knows nothing about their types.

An *episode* is one simulated run that follows a *plan*: a few *phases*, each with its own links, crashes and requests
(:mod:`~gostore.lab.attacks.plan`). Within a phase, messages travel in rounds, so that a crash or the next phase can
follow one particular step of the protocol (:mod:`~gostore.lab.attacks.phase_run`). A step is recognized only by the
sender, receiver, label and size of its messages. Plans that have led to new steps are continued in later episodes, and
a plan that fails is shrunk (:mod:`~gostore.lab.attacks.plan_shrinking`). After the random plans, a few systematic ones
interrupt each step of a first decision (:mod:`~gostore.lab.attacks.systematic_plans`). Staged plans follow, with load,
outages, repeated values and a long run (:mod:`~gostore.lab.attacks.staged_plans`). They also deliver each kind of old
message in each later situation of its receiver (:mod:`~gostore.lab.attacks.stale_messages`).

Every action passes through :mod:`~gostore.lab.attacks.steered_run`, which enforces the fault model and records a
*schedule*. A failure's schedule is minimized action by action (:mod:`~gostore.lab.attacks.minimizer`).

The adversary never changes a message, and never makes a timer expire early. Timers expire late, and then together,
only if a lab lets it pause nodes. A lab's :class:`~gostore.lab.attacks.target.Target` may demand progress only after
all network faults have ended.
"""
