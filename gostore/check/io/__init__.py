"""Reads and writes history files, in GoStore's format and in those of Jepsen, Elle and Porcupine."""
