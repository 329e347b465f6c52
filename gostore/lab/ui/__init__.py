"""The notebook interface of a lab: running its checks, the grade table, and the interactive widgets."""
