// Package repolab serves a signed apt repository that moves, as PGDG does. Debian stable has one version of most
// packages, so the repository publishes them again under higher numbers.
package repolab
