"""One record per student of a graded class, and the feedback pages that are written from it."""
