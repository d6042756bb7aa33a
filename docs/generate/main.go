// Generate writes the role reference from the roles' structs. It gets keys and types by reflection, defaults from New,
// and descriptions from doc comments. It also writes the list of alerts.
package main

import (
	"fmt"
	"os"

	"github.com/pgrun/pgrun/roles"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "generate:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) != 2 {
		return fmt.Errorf("usage: generate REFERENCE ALERTS (the two files to write; run it in the docs directory)")
	}
	text, err := renderReference("..", roles.Registry())
	if err != nil {
		return err
	}
	if err := os.WriteFile(args[0], []byte(text), 0o644); err != nil {
		return err
	}
	return os.WriteFile(args[1], []byte(alertList()), 0o644)
}
