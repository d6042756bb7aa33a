package options

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/packages/versions"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/runner"
)

// complaint matches a warning or an error, and its hint.
var complaint = regexp.MustCompile(`(?m)^(?:[-\d]+ [:.\d]+ )?(?:P\d+)? *(?:WARN|ERROR): (?:\[\d+\]: )?` +
	`(.*(?:\n +HINT.*)?)`)

// RefuseUnknown lets the host's pgBackRest parse a configuration, without writing it. A warning counts too, since
// pgBackRest ignores an unknown option in a file.
func (s Sections) RefuseUnknown(ctx context.Context, t *runner.Target, text string) error {
	const step = "pgBackRest accepts pgbackrest.options"
	commands := s.listCommands()
	if len(commands) == 0 {
		return nil
	}
	version, err := apt.InstalledVersion(ctx, t, "pgbackrest")
	if err != nil {
		return err
	}
	if version == "" {
		t.Skip(ctx, step, "not known until it is installed")
		return nil
	}
	var faults []string
	if _, err := t.Known(ctx, step, func(ctx context.Context) (err error) {
		faults, err = s.findFaults(ctx, t.Observer, commands, text)
		return err
	}); err != nil {
		return err
	}
	if len(faults) == 0 {
		return nil
	}
	return runner.Refusing("pgBackRest %s on %s does not accept pgbackrest.options", versions.Upstream(version),
		t.Host.Name).
		Because("%s", strings.Join(faults, "; ")).Next("correct the inventory").
		Next("to list the options of a command, use `sudo pgbackrest help COMMAND` on %s", t.Host.Name)
}

// listCommands returns the commands that the options may reach. Each checks only the values of its own options.
func (s Sections) listCommands() []string {
	list := s.list()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s)), func(command string) bool {
		return command == global || !slices.ContainsFunc(list, func(o option) bool { return o.reaches(command) })
	})
}

func (o option) reaches(command string) bool { return o.section == global || o.section == command }

func (s Sections) findFaults(ctx context.Context, o *runner.Observer, commands []string, text string,
) (faults []string, _ error) {
	for _, command := range commands {
		argv := []string{"pgbackrest", "help", command, "--config=/dev/stdin"}
		if command != "server" {
			argv = append(argv, "--stanza="+o.Cluster)
		}
		if strings.HasPrefix(command, "archive-") { // or the options that depend on it are skipped
			argv = append(argv, "--archive-async")
		}
		result, err := o.Query(ctx, modules.Command{Argv: argv, Stdin: []byte(text), Fixed: true})
		if result == nil {
			return nil, err
		}
		found := complaint.FindAllStringSubmatch(string(result.Stdout)+"\n"+string(result.Stderr), -1)
		if found == nil && err != nil {
			return nil, err
		}
		for _, match := range found {
			faults = append(faults, s.locateFault(command, strings.Join(strings.Fields(match[1]), " ")))
		}
	}
	slices.Sort(faults)
	return slices.Compact(faults), nil
}

var quotedRepo = regexp.MustCompile(`'repo\d+-`)

// locateFault puts the inventory's key before a message of pgBackRest.
func (s Sections) locateFault(command, message string) string {
	message = quotedRepo.ReplaceAllString(strings.TrimPrefix(message, "configuration file contains "), "'repo-")
	key, first := "options", len(message)
	for _, o := range s.list() {
		at := strings.Index(message, "'"+o.name+"'")
		if o.reaches(command) && at >= 0 && (at < first || at == first && o.section == command) {
			key, first = o.key(), at
		}
	}
	return "pgbackrest." + key + ": " + message
}
