// Package lastrelease tests that the examples of the last release's manual still work: its Go programs compile, and
// its inventories, playbooks and command lines are accepted. The manual comes from the git history. No host is
// contacted.
package lastrelease
