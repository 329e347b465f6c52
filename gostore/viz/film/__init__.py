"""Films: the recording of what a view has shown, its playback, and the pages and animations that are made of it."""
