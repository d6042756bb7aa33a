// Command mine is pgrun with the role of LIBRARY.md.
package main

import (
	"os"

	"github.com/pgrun/pgrun/command"
	"github.com/pgrun/pgrun/docs/library/valkey"
	"github.com/pgrun/pgrun/roles"
	"github.com/pgrun/pgrun/runner/worker"
)

func main() {
	registry := append(roles.Registry(), valkey.Entry())
	self := worker.Hook(registry) // on a host the program is the worker, and this does not return
	os.Exit(command.Main(self, registry, os.Args))
}
