"""Runs a student's submission in a confined process, separate from the grader and its checks."""
