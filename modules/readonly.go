package modules

import (
	"fmt"
	"path"
	"slices"
	"strings"
)

// ReadOnly returns nil for a command in the table of commands that change nothing,
// and an error for any other.
func ReadOnly(c Command) error {
	if len(c.Argv) == 0 {
		return fmt.Errorf("no command")
	}
	name, args := path.Base(c.Argv[0]), c.Argv[1:]
	if allowed, known := readOnly()[name]; known && allowed(c, args) {
		return nil
	}
	return fmt.Errorf("not a read-only command: %s", strings.Join(c.Argv, " "))
}

type rule func(c Command, args []string) bool

// readOnly returns the table, by the base name of the program. It has only commands
// that roles use. A program that can also write has a rule for the arguments with
// which it cannot.
func readOnly() map[string]rule {
	return map[string]rule{
		"apt-cache": first("policy"),
		"blkid":     first("--probe"),
		"cibadmin": func(_ Command, args []string) bool {
			return slices.Equal(args, []string{"--query", "--scope", "configuration"})
		},
		"cmp":            first("--silent"),
		"crm_mon":        func(_ Command, args []string) bool { return slices.Equal(args, []string{"--output-as", "xml"}) },
		"df":             always,
		"haproxy":        exactly("-v"),
		"head":           first("-c"),
		"ip":             ipRead,
		"journalctl":     journalRead,
		"locale":         always,
		"lsblk":          always,
		"modinfo":        always,
		"mountpoint":     always,
		"nft":            nftRead,
		"pg_controldata": always,
		"pgbackrest": func(_ Command, args []string) bool {
			return len(args) > 0 && slices.Contains([]string{"info", "repo-get", "repo-ls"}, args[0])
		},
		"pg_isready":                   always,
		"postgres":                     postgresRead,
		"prometheus-postgres-exporter": exactly("--help"),
		"psql":                         func(c Command, args []string) bool { return c.script || consoleRead(args) },
		"sshd":                         func(_ Command, args []string) bool { return len(args) > 0 && (args[0] == "-T" || args[0] == "-G") },
		"stat":                         always,
		"systemd-analyze":              first("calendar"),
		"tail":                         func(_ Command, args []string) bool { return len(args) == 3 && args[0] == "-c" },
		"timedatectl":                  first("show"),
		"vacant":                       func(_ Command, args []string) bool { return len(args) == 0 }, // of an archive
	}
}

func always(Command, []string) bool { return true }

// first allows commands with this first argument.
func first(argument string) rule {
	return func(_ Command, args []string) bool { return len(args) > 0 && args[0] == argument }
}

func exactly(option string) rule {
	return func(_ Command, args []string) bool { return len(args) == 1 && args[0] == option }
}

// ipRead allows the lists of addresses and neighbours.
func ipRead(_ Command, args []string) bool {
	return slices.Equal(args, []string{"-json", "address"}) || len(args) == 5 && slices.Equal(args[:4], []string{"-json", "neigh", "show", "to"})
}

// nftRead allows the list of a table. nft takes several commands in one line, even within
// one argument.
func nftRead(_ Command, args []string) bool {
	return len(args) == 6 && slices.Equal(args[:4], []string{"--stateless", "--numeric-protocol", "list", "table"}) && !strings.ContainsAny(args[4]+args[5], "; \n{")
}

func journalRead(_ Command, args []string) bool {
	return !slices.ContainsFunc(args, func(arg string) bool {
		for _, option := range []string{"--vacuum", "--rotate", "--flush", "--sync", "--relinquish", "--smart", "--update", "--setup", "--cursor-file"} {
			if strings.HasPrefix(arg, option) {
				return true
			}
		}
		return arg == "-f" || arg == "--follow"
	})
}

// consoleRead allows the console of one of PgBouncer's processes to show something.
func consoleRead(args []string) bool {
	show, ok := strings.CutPrefix(args[max(0, len(args)-1)], "SHOW ")
	return ok && len(args) == 12 && slices.Equal(args[:5], []string{"-X", "-q", "-w", "--csv", "-h"}) && consoleSocket(args[5]) && args[6] == "-p" &&
		slices.Equal(args[8:11], []string{"-d", "pgbouncer", "-c"}) && !strings.ContainsAny(show, "; \n\\")
}

// consoleSocket reports whether a folder is that of the first process or, with its number, of
// another.
func consoleSocket(folder string) bool {
	number, another := strings.CutPrefix(folder, "/run/pgbouncer-process-")
	return folder == "/run/pgbouncer" || another && number != "" && strings.Trim(number, "0123456789") == ""
}

func postgresRead(_ Command, args []string) bool {
	return exactly("--describe-config")(Command{}, args) || slices.Contains(args, "-C") && !slices.Contains(args, "--single")
}
