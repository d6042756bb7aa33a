// Command machine refuses a machine on which no lab can work. make runs it before it compiles anything large.
package main

import (
	"context"
	"fmt"
	"os"

	"github.com/pgrun/pgrun/integration/internal/machine"
)

func main() {
	if err := machine.Check(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, "lab:", err)
		os.Exit(1)
	}
}
