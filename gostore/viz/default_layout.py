"""The layout that ``gs.plot`` gives a user's figure of plain subplots, to make room for captions and legends."""

from __future__ import annotations

from matplotlib.figure import Figure, SubplotParams
from matplotlib.gridspec import GridSpec
from matplotlib.layout_engine import TightLayoutEngine


class DefaultLayout(TightLayoutEngine):
    """A tight layout that applies only until the user arranges the figure, as with ``subplots_adjust``."""

    def __init__(self) -> None:
        super().__init__()
        self._margins = dict(vars(SubplotParams()))

    def applies_to(self, figure: Figure) -> bool:
        """Return whether nothing but this engine has positioned the figure's axes."""
        grids = [axes.get_gridspec() for axes in figure.axes]
        has_own_grid = any(isinstance(grid, GridSpec) and grid.locally_modified_subplot_params() for grid in grids)
        is_placed = None in grids or not all(axes.get_in_layout() for axes in figure.axes)
        return not has_own_grid and not is_placed and vars(figure.subplotpars) == self._margins

    def execute(self, fig: Figure) -> None:
        if self.applies_to(fig):
            super().execute(fig)
            self._margins = dict(vars(fig.subplotpars))
