"""Exchanges submissions and grades with learning management systems: Moodle, Gradescope and nbgrader."""
