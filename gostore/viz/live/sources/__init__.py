"""The sources of a live view, each of which reads a cluster, draws it, and handles the clicks on its picture.

``snapshots`` draws the nodes, to which ``store`` adds the table and ``protocol`` the nodes' states. ``panes`` draws
graphs of a cluster: ``graph`` one at full size, and ``board`` several.
"""
