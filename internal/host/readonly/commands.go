// Package readonly lists the commands and requests that a modules.Reader accepts.
package readonly

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/modules"
)

// CheckCommand returns nil for a command on the allowlist of read-only commands, and an error for any other.
func CheckCommand(c modules.Command) error {
	if len(c.Argv) == 0 {
		return fmt.Errorf("no command")
	}
	name, args := path.Base(c.Argv[0]), c.Argv[1:]
	if len(args) > 1 && args[0] == "__host" { // pgrun's own binary may have any name
		name, args = args[0]+" "+args[1], args[2:]
	}
	if allowed, known := allowedCommands()[name]; known && allowed(c, args) {
		return nil
	}
	return fmt.Errorf("not a read-only command: %s", strings.Join(c.Argv, " "))
}

type commandRule func(c modules.Command, args []string) bool

// allowedCommands returns the allowlist, keyed by the program's base name. It lists only commands that roles use. For a
// program that can also write, the rule accepts only read-only arguments.
func allowedCommands() map[string]commandRule {
	return map[string]commandRule{
		"__host import-inspect": allowAll,
		"__host import-observe": allowAll,
		"apt-cache": func(_ modules.Command, args []string) bool {
			return len(args) > 0 && (args[0] == "policy" || args[0] == "show")
		},
		"apt-get": aptSimulation,
		"blkid":   allowFirstArg("--probe"),
		"cibadmin": func(_ modules.Command, args []string) bool {
			return slices.Equal(args, []string{"--query", "--scope", "configuration"})
		},
		"cmp": allowFirstArg("--silent"),
		"crm_mon": func(_ modules.Command, args []string) bool {
			return slices.Equal(args, []string{"--output-as", "xml"})
		},
		"dd":             ddRead,
		"df":             allowAll,
		"dpkg":           allowFirstArg("--compare-versions"),
		"du":             allowAll,
		"haproxy":        haproxyRead,
		"head":           allowFirstArg("-c"),
		"ip":             ipRead,
		"journalctl":     journalRead,
		"locale":         allowAll,
		"lsblk":          allowAll,
		"modinfo":        allowAll,
		"mountpoint":     allowAll,
		"nft":            nftRead,
		"pg_controldata": allowAll,
		"pg_waldump":     waldumpRead,
		"pgbackrest": func(_ modules.Command, args []string) bool {
			return len(args) > 0 && slices.Contains([]string{"help", "info", "repo-get", "repo-ls"}, args[0])
		},
		"pg_isready":                   allowAll,
		"postgres":                     postgresRead,
		"prometheus-postgres-exporter": allowOnlyArg("--help"),
		"psql":                         psqlRead,
		"sh": func(_ modules.Command, args []string) bool {
			return len(args) == 5 && slices.Equal(args, TestFile(args[3], args[4])[1:])
		},
		"sshd": func(_ modules.Command, args []string) bool {
			return len(args) > 0 && (args[0] == "-T" || args[0] == "-G")
		},
		"stat":            allowAll,
		"systemd-analyze": allowFirstArg("calendar"),
		"tail":            func(_ modules.Command, args []string) bool { return len(args) == 3 && args[0] == "-c" },
		"timedatectl":     allowFirstArg("show"),

		"amtool":   allowWithPath("check-config"),
		"corosync": allowWithPath("-t", "-c"),
		"promtool": allowWithPath("check", "config"),
		"unshare":  allowWithPath("--pid", "--fork", "/usr/sbin/keepalived", "--config-test", "--use-file"),
		// checks whether an archive is empty
		"vacant": func(_ modules.Command, args []string) bool { return len(args) == 0 },
	}
}

func allowAll(modules.Command, []string) bool { return true }

// allowFirstArg allows commands with the given first argument.
func allowFirstArg(argument string) commandRule {
	return func(_ modules.Command, args []string) bool { return len(args) > 0 && args[0] == argument }
}

func allowOnlyArg(option string) commandRule {
	return func(_ modules.Command, args []string) bool { return len(args) == 1 && args[0] == option }
}

// allowWithPath allows exactly these arguments, followed by one path.
func allowWithPath(first ...string) commandRule {
	return func(_ modules.Command, args []string) bool {
		return len(args) == len(first)+1 && slices.Equal(args[:len(first)], first) && path.IsAbs(args[len(first)])
	}
}

func haproxyRead(c modules.Command, args []string) bool {
	return allowOnlyArg("-v")(c, args) || allowWithPath("-c", "-f")(c, args)
}

// aptSimulation allows a simulated upgrade or installation. It allows no further options, which could undo --simulate.
func aptSimulation(_ modules.Command, args []string) bool {
	return slices.Equal(args, []string{"--simulate", "upgrade", "--with-new-pkgs", "--no-install-recommends"}) ||
		slices.Equal(args, []string{"--simulate", "dist-upgrade", "--no-install-recommends"}) ||
		len(args) > 4 && slices.Equal(args[:4], []string{"--simulate", "install", "--no-install-recommends", "--"})
}

// ddRead reports whether dd only prints a part of a file.
func ddRead(_ modules.Command, args []string) bool {
	return len(args) > 0 && !slices.ContainsFunc(args, func(arg string) bool {
		operand, _, _ := strings.Cut(arg, "=")
		return !slices.Contains([]string{"if", "iflag", "bs", "skip", "count", "status"}, operand)
	})
}

// waldumpRead allows listing the first commits of a segment. Other options could write files.
func waldumpRead(_ modules.Command, args []string) bool {
	return len(args) == 3 && args[0] == "--rmgr=Transaction" && args[1] == "--limit=20" && path.IsAbs(args[2])
}

// ipRead reports whether an ip(8) command only lists addresses or neighbours.
func ipRead(_ modules.Command, args []string) bool {
	return slices.Equal(args, []string{"-json", "address"}) || len(args) == 5 && slices.Equal(args[:4], []string{"-json",
		"neigh", "show", "to"})
}

// nftRead reports whether an nft command only lists a table. It rejects command separators, because they could hide a
// second command in an argument.
func nftRead(_ modules.Command, args []string) bool {
	return len(args) == 6 && slices.Equal(args[:4], []string{"--stateless", "--numeric-protocol", "list", "table"}) &&
		!strings.ContainsAny(args[4]+args[5], "; \n{")
}

func journalRead(_ modules.Command, args []string) bool {
	return !slices.ContainsFunc(args, func(arg string) bool {
		for _, option := range []string{"--vacuum", "--rotate", "--flush", "--sync", "--relinquish", "--smart", "--update",
			"--setup", "--cursor-file"} {
			if strings.HasPrefix(arg, option) {
				return true
			}
		}
		return arg == "-f" || arg == "--follow"
	})
}

// consoleRead allows SHOW commands on the admin console of a PgBouncer process.
func consoleRead(args []string) bool {
	const options = 10
	if len(args) <= options || len(args)%2 != 0 {
		return false
	}
	for command := range slices.Chunk(args[options:], 2) {
		show, ok := strings.CutPrefix(command[1], "SHOW ")
		if command[0] != "-c" || !ok || strings.ContainsAny(show, "; \n\\") {
			return false
		}
	}
	return slices.Equal(args[:5], []string{"-X", "-q", "-w", "--csv", "-h"}) && isConsoleSocket(args[5]) &&
		args[6] == "-p" && slices.Equal(args[8:options], []string{"-d", "pgbouncer"})
}

// isConsoleSocket reports whether dir is the socket directory of one of the host's PgBouncer processes.
func isConsoleSocket(dir string) bool {
	number, another := strings.CutPrefix(dir, "/run/pgbouncer-process-")
	return dir == "/run/pgbouncer" || another && number != "" && strings.Trim(number, "0123456789") == ""
}

func postgresRead(_ modules.Command, args []string) bool {
	return allowOnlyArg("--describe-config")(modules.Command{}, args) || slices.Contains(args, "-C") &&
		!slices.Contains(args, "--single")
}

func psqlRead(c modules.Command, args []string) bool { return c.IsScript() || consoleRead(args) }

// TestFile returns the command `test FLAG PATH`, with the shell's builtin. That asks the kernel, while the test of
// uutils
// ignores a user's further groups and ACLs.
func TestFile(flag, path string) []string {
	return []string{"sh", "-c", `test "$1" "$2"`, "sh", flag, path}
}
