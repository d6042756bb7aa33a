// Package apt has the modules for Debian packages and their repositories, and
// reads what apt and dpkg know. No service starts while packages are installed,
// and an installation goes on when the run that began it ends.
package apt
