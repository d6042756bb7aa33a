// Package local implements modules.Host for the local machine, which must run Linux with systemd. All access to files,
// processes, sockets and systemd goes through it.
package local
