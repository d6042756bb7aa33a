// Generate writes the role reference from the roles' structs. It gets keys and types by reflection, defaults from New,
// and descriptions from doc comments. It also writes the lists of faults, alerts and limits, and the table
// of playbooks.
package main

import (
	"fmt"
	"os"

	"github.com/pgrun/pgrun/roles"
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "generate:", err)
		os.Exit(1)
	}
}

// run writes into the working directory, which go generate makes docs.
func run() error {
	pages, err := renderReference("..", roles.Registry())
	if err != nil {
		return err
	}
	pages["alerts.md"] = alertList()
	if pages["limits.md"], err = renderLimits(".."); err != nil {
		return err
	}
	if pages["troubleshooting.md"], err = renderFaults(".."); err != nil {
		return err
	}
	page, err := os.ReadFile("playbooks.md")
	if err != nil {
		return err
	}
	if pages["playbooks.md"], err = renewPlaybookTable(string(page), roles.Registry()); err != nil {
		return err
	}
	for name, text := range pages {
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			return err
		}
	}
	return nil
}
