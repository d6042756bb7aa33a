// Command image builds an image for lab hosts in advance. make demo runs it while the rest is compiling.
//
//	go run ./integration/cmd/image cached trixie
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/pgrun/pgrun/integration/image"
)

func main() {
	if len(os.Args) != 3 {
		fmt.Fprintln(os.Stderr, "usage: image STAGE RELEASE (a Dockerfile stage and a Debian release)")
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if _, err := image.Make(ctx, os.Args[1], os.Args[2]); err != nil {
		fmt.Fprintln(os.Stderr, "image:", err)
		os.Exit(1) // no cleanup is needed
	}
}
