"""Space-time (Lamport) diagrams of a run's events, as SVG, text and widgets."""
