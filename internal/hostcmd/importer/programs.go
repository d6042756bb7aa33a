package importer

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"github.com/pgrun/pgrun/internal/base/escape"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/hostcmd/importer/dump"
	"github.com/pgrun/pgrun/modules/quote"
)

// messages keeps the errors that a program prints. Its other output shows that it works.
type messages struct {
	progress *progress
	partial  []byte
	problems []string
}

var problemLine = regexp.MustCompile(`^(\w+: (error|detail|hint): |DETAIL: |HINT: )`)

func (m *messages) Write(p []byte) (int, error) {
	m.progress.beat()
	lines := bytes.Split(append(m.partial, p...), []byte("\n"))
	m.partial = lines[len(lines)-1]
	for _, line := range lines[:len(lines)-1] {
		if problemLine.MatchString(string(line)) {
			m.problems = append(m.problems, fmt.Sprintf("%.300s", line))
		}
	}
	return len(p), nil
}

// createHidden returns a temporary file without a name, so that a killed process leaves nothing.
func createHidden(content string) (*os.File, error) {
	file, err := os.CreateTemp("", "pgrun-import")
	if err != nil {
		return nil, err
	}
	if err := os.Remove(file.Name()); err != nil {
		return nil, err
	}
	_, err = file.WriteString(content)
	return file, err
}

// firstFile is the path under which a program finds the first file of runProgram.
const firstFile = "/proc/self/fd/3"

// runProgram runs a program of the new version, and returns its output. files are the contents of its input files.
func (t *task) runProgram(ctx context.Context, files []string, name string, args ...string) (string, error) {
	command := exec.CommandContext(ctx, t.Bin+"/"+name, args...)
	for _, content := range files {
		file, err := createHidden(content)
		if err != nil {
			return "", err
		}
		defer file.Close()
		command.ExtraFiles = append(command.ExtraFiles, file)
	}
	printed := &messages{progress: &t.progress}
	command.Env, command.Stderr = []string{"LC_ALL=C"}, printed
	output, err := command.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", name, err, strings.Join(printed.problems[:min(len(printed.problems), 6)], ": "))
	}
	return string(output), nil
}

// runDump runs pg_dump on a session's database.
func (t *task) runDump(ctx context.Context, s *session, args ...string) (string, error) {
	passfile := "*:*:*:*:" + escape.Passfile(s.password) + "\n"
	args = append(args, "--verbose", "--no-password", "--dbname="+s.formatConninfo()+keepalives+"passfile="+firstFile)
	return t.runProgram(ctx, []string{passfile}, "pg_dump", args...)
}

func (s *session) chooseDumpEncoding(ctx context.Context) (string, error) {
	encoding, err := s.queryValue(ctx, "SHOW server_encoding")
	if encoding != "SQL_ASCII" { // which cannot be converted
		encoding = "UTF8"
	}
	return encoding, err
}

// dumpSchema dumps what is imported of a database, without its rows. All names are quoted, or an older server would
// print a column named system_user so that the newer one reads a function.
func (t *task) dumpSchema(ctx context.Context, s *session) (schema dump.Schema, err error) {
	encoding, err := s.chooseDumpEncoding(ctx)
	if err != nil {
		return schema, err
	}
	args := []string{"--schema-only", "--no-subscriptions", "--format=custom", "--quote-all-identifiers",
		"--encoding=" + encoding, "--lock-wait-timeout=60s", "--exclude-schema=pgrun_(import|monitor|drill)|pgbouncer"}
	for _, name := range t.Excluded.Schemas {
		args = append(args, "--exclude-schema="+quote.Identifier(name))
	}
	archive, err := t.runDump(ctx, s, args...)
	if err != nil {
		return schema, err
	}
	list, err := t.runProgram(ctx, []string{archive}, "pg_restore", "--create", "--list", firstFile)
	if err != nil {
		return schema, err
	}
	script, err := t.runProgram(ctx, []string{archive}, "pg_restore", "--create", "--verbose", "--file=-", firstFile)
	if err != nil {
		return schema, err
	}
	schema, err = dump.Parse(list, script)
	schema.Objects = t.Excluded.removeFrom(s.database, schema.Objects)
	return schema, err
}

func (l *link) dumpBoth(ctx context.Context) (source, local dump.Entries, err error) {
	from, to, err := readBoth(ctx, l, func(s *session, ctx context.Context) (dump.Schema, error) {
		return l.dumpSchema(ctx, s)
	})
	if l.name == Reverse {
		from, to = to, from
	}
	return from.Objects, to.Objects, err
}
