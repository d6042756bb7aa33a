package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/pgrun/pgrun/integration/lab"
)

func runSubcommand(ctx context.Context, config lab.Config, inventory string, args []string) error {
	if len(args) == 0 {
		return errors.New("a subcommand is missing: see -help")
	}
	if args[0] == "up" {
		return startLab(ctx, config, inventory)
	}
	if args[0] == "down" {
		return lab.Remove(ctx, config.Name)
	}
	l, err := lab.Attach(ctx, config)
	if err != nil {
		return err
	}
	switch args[0] {
	case "list":
		return printHosts(l)
	case "publish":
		return l.Publish(ctx)
	}
	return onHost(ctx, l, args[0], args[1:])
}

func startLab(ctx context.Context, config lab.Config, inventory string) error {
	var text []byte
	if inventory != "" {
		var err error
		if text, err = os.ReadFile(inventory); err != nil {
			return err
		}
	}
	config.Hosts = withHostsOf(config.Hosts, string(text))
	l, err := lab.Up(ctx, config)
	if err != nil {
		return err
	}
	if inventory != "" {
		if err := l.Describe(ctx, filepath.Join("bin", "pgrun"), l.Named(l.WithBackupHost(string(text)))); err != nil {
			return err
		}
	}
	return printHosts(l)
}

// withHostsOf adds the hosts of an example that are not named yet.
func withHostsOf(hosts []string, example string) []string {
	for _, name := range lab.HostsOf(example) {
		if !slices.Contains(hosts, name) {
			hosts = append(hosts, name)
		}
	}
	return hosts
}

func printHosts(l *lab.Lab) error {
	for _, h := range l.Hosts {
		fmt.Printf("%-8s %-14s %s\n", h.Name, h.Address, h.Container())
	}
	fmt.Println(l.Inventory())
	return nil
}

func onHost(ctx context.Context, l *lab.Lab, name string, args []string) error {
	faults := map[string]func(*lab.Host) error{
		"kill":    func(h *lab.Host) error { return h.Kill(ctx) },
		"start":   func(h *lab.Host) error { return l.Start(ctx, h) },
		"pause":   func(h *lab.Host) error { return h.Pause(ctx) },
		"unpause": func(h *lab.Host) error { return h.Unpause(ctx) },
		"cut":     func(h *lab.Host) error { return h.Cut(ctx) },
		"heal":    func(h *lab.Host) error { return h.Heal(ctx) },
		"exec": func(h *lab.Host) error {
			out, err := h.Exec(ctx, args[1:]...)
			fmt.Print(out)
			return err
		},
	}
	do, ok := faults[name]
	if !ok {
		return fmt.Errorf("unknown subcommand %q (host subcommands: %v)", name, slices.Sorted(maps.Keys(faults)))
	}
	if len(args) == 0 {
		return fmt.Errorf("%s: a host name is required", name)
	}
	h := l.Host(args[0])
	if h == nil {
		return fmt.Errorf("no host %q in lab %s", args[0], l.Name)
	}
	return do(h)
}
