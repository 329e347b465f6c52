"""The live view's drawing of a user's protocol: which attributes it shows, and how."""
