// Package apt provides the modules for Debian packages and repositories, and reads the state of apt and dpkg. No
// service starts during an installation, and an installation continues even if the run that started it ends.
package apt
