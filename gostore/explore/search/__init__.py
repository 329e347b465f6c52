"""The search algorithms of the model checker, one per network model, and the reductions that they rely on."""
