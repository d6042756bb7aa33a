package hostlog

import (
	"bytes"
	"context"
	"path"
	"slices"
	"strings"
	"time"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules"
)

// format is the syntax of a log file.
type format interface {
	// continues reports whether a line belongs to the record before it.
	continues(line []byte) bool
	// parse returns an entry with zero Time for a record without a time, and without Text for one that is not shown.
	parse(record []byte) Entry
}

func unparsedEntry(service Service, record []byte) Entry {
	// A power cut can leave zeros at the end of a file.
	return Entry{Service: service, Level: Info, Text: string(bytes.Trim(record, "\x00 \t\r\n"))}
}

// pgBackRestFormat is the format of pgBackRest's files. Their times are local.
type pgBackRestFormat struct{}

func (pgBackRestFormat) continues(line []byte) bool { return len(line) > 0 && line[0] == ' ' }

func (pgBackRestFormat) parse(record []byte) Entry {
	const layout = time.DateTime + ".000"
	if bytes.HasPrefix(record, []byte("-------------------PROCESS START")) {
		return Entry{}
	}
	e := unparsedEntry(PgBackRest, record)
	e.Time, _ = time.ParseInLocation(layout, e.Text[:min(len(e.Text), len(layout))], time.Local)
	lines := strings.Split(e.Text, "\n")
	for i, line := range lines {
		lines[i] = strings.TrimSpace(line)
	}
	e.Text = strings.Join(lines, "\n")
	message := parsePgBackRest(&e)
	e.Routine = isRoutine(e, message)
	return e
}

// logDirectory is a directory with log files.
type logDirectory struct {
	path string
	// formatOf returns nil for a file that is not a log. The name has no suffix of logrotate.
	formatOf func(name string) format
}

const (
	patroniConfig    = "/etc/patroni/config.yml"
	postgresLogDir   = "/var/log/postgresql"
	pgBackRestLogDir = "/var/log/pgbackrest"
)

// findDirectories returns the directories with the files of the query's services.
func findDirectories(ctx context.Context, r modules.Reader, q Query) []logDirectory {
	var dirs []logDirectory
	if q.hasService(PgBackRest) {
		dirs = append(dirs, logDirectory{pgBackRestLogDir, func(name string) format {
			if path.Ext(name) != ".log" {
				return nil
			}
			return pgBackRestFormat{}
		}})
	}
	if !q.hasService(Postgres) && !q.hasService(PgBackRest) {
		return dirs
	}
	settings := readLogSettings(ctx, r)
	formatOf := settings.formatOf
	if !q.hasService(Postgres) { // only for the output of archive_command and restore_command
		formatOf = func(name string) format {
			if f, isText := settings.formatOf(name).(stderrFormat); isText {
				return f
			}
			return nil
		}
	}
	for _, dir := range slices.Compact([]string{postgresLogDir, settings.directory}) {
		dirs = append(dirs, logDirectory{dir, formatOf})
	}
	return dirs
}

// logSettings are PostgreSQL's settings for its log files.
type logSettings struct {
	directory, filename, destination string
	zone                             *time.Location
	prefix                           prefixPattern
	dataDir                          string
	// obstacle is the setting that keeps errors out of the files, or "".
	obstacle string
}

var settingLine = regexp.MustCompile(`(?i)^\s*(log\w+)\s*=?\s*(?:'((?:[^']|'')*)'|([^\s#]+))`)

// readLogSettings reads the settings from the files, since the server may be down. What it cannot read has its default.
func readLogSettings(ctx context.Context, r modules.Reader) logSettings {
	return parseLogSettings(func(name string) ([]byte, error) { return r.ReadFile(ctx, name, 0) })
}

func parseLogSettings(read func(name string) ([]byte, error)) logSettings {
	var patroni struct {
		PostgreSQL struct {
			DataDir string `yaml:"data_dir"`
		}
	}
	text, _ := read(patroniConfig)
	if err := yaml.Unmarshal(text, &patroni); err != nil || patroni.PostgreSQL.DataDir == "" {
		return logSettings{directory: postgresLogDir, zone: time.UTC}
	}
	data := patroni.PostgreSQL.DataDir
	values := map[string]string{"log_directory": "log"}
	for _, name := range []string{"postgresql.base.conf", "postgresql.conf", "postgresql.auto.conf"} {
		text, _ := read(path.Join(data, name))
		for line := range strings.Lines(string(text)) {
			if m := settingLine.FindStringSubmatch(line); m != nil {
				values[strings.ToLower(m[1])] = strings.ReplaceAll(m[2], "''", "'") + m[3]
			}
		}
	}
	s := logSettings{
		directory: path.Clean(values["log_directory"]), filename: values["log_filename"],
		destination: strings.ToLower(values["log_destination"]),
		prefix:      compilePrefix(values["log_line_prefix"]), dataDir: data, obstacle: findObstacle(values),
	}
	if !path.IsAbs(s.directory) {
		s.directory = path.Join(data, s.directory)
	}
	s.zone, _ = time.LoadLocation(values["log_timezone"]) // nil for a zone in POSIX syntax
	return s
}

func findObstacle(values map[string]string) string {
	for _, hiding := range [][]string{
		{"logging_collector", "off", "false", "no", "0"}, {"log_destination", "syslog"},
	} {
		if value := strings.ToLower(values[hiding[0]]); slices.Contains(hiding[1:], value) {
			return hiding[0] + " is " + value
		}
	}
	if level := findBackendLevel(values["log_min_messages"]); slices.Contains([]string{"log", "fatal", "panic"}, level) {
		return "log_min_messages is " + level
	}
	return ""
}

// findBackendLevel returns the level for sessions. From PostgreSQL 19 on, log_min_messages can name process types.
func findBackendLevel(setting string) (level string) {
	for entry := range strings.SplitSeq(strings.ToLower(setting), ",") {
		switch first, own, hasType := strings.Cut(strings.Trim(entry, ` "`), ":"); {
		case !hasType:
			level = first
		case first == "backend":
			return own
		}
	}
	return level
}

var strftimeEscape = regexp.MustCompile(`%.`)

// formatOf chooses a file's format. With several destinations, each message is taken from the most detailed one.
func (s logSettings) formatOf(name string) format {
	hasJSON, hasCSV := strings.Contains(s.destination, "jsonlog"), strings.Contains(s.destination, "csvlog")
	isOwn, _ := path.Match(strftimeEscape.ReplaceAllString(strings.TrimSuffix(s.filename, ".log"), "*")+"*", name)
	if !strings.HasPrefix(name, "postgresql") && (s.filename == "" || !isOwn) {
		return nil
	}
	switch extension := path.Ext(name); {
	case extension == ".json":
		return jsonFormat{s.zone}
	case extension == ".csv" && hasJSON && hasCSV:
		return nil
	case extension == ".csv":
		return csvFormat{s.zone}
	case extension == ".log" || s.filename != "" && isOwn && path.Ext(s.filename) != ".log":
		isCopy := strings.Contains(s.destination, "stderr") && (hasJSON || hasCSV)
		return stderrFormat{zone: s.zone, isCopy: isCopy, prefix: s.prefix}
	}
	return nil
}
