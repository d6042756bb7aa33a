package majorupgrade

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/census"
)

// maxErrors limits how many errors a message quotes.
const maxErrors = 20

func joinErrors(list []string) string {
	if len(list) > maxErrors {
		list = append(list[:maxErrors:maxErrors],
			fmt.Sprintf("and %d more, which are shown once these are solved", len(list)-maxErrors))
	}
	return strings.Join(list, "; ")
}

// extractErrors finds the lines of output that contain mark, and returns the text that follows mark in each.
func extractErrors(output, mark string) string {
	var list []string
	for line := range strings.Lines(output) {
		_, message, found := strings.Cut(line, mark)
		message = strings.TrimSpace(message)
		if found && !strings.Contains(message, "skipping missing") && !slices.Contains(list, message) {
			list = append(list, message)
		}
	}
	return joinErrors(list)
}

var (
	progressLines = regexp.MustCompile(`(?m)^(.* ok *|-+|Performing .*|Failure, exiting)$|` +
		`If pg_upgrade fails after this point[^.]*\.`)
	// boilerplate matches what pg_dump writes before a statement in binary upgrade mode.
	boilerplate = regexp.MustCompile(`(?m)-- For binary upgrade.*$|^SELECT pg_catalog\.binary_upgrade_.*$`)
	detailsFile = regexp.MustCompile(`/\S+/pg_upgrade_output\.d/[^\s"]+\.(txt|log)`)
	// These match the words with which pg_upgrade refers to a log, and to a list of objects.
	logReference  = regexp.MustCompile(`(?s)Consult the last few lines of .*?failure\.`)
	listReference = regexp.MustCompile(`\s+in the file:?\s+/\S+`)
	// passwordLiteral matches the secrets of roles, user mappings and subscriptions in pg_upgrade's logs.
	passwordLiteral = regexp.MustCompile(`(?i)((?:password"?|connection) )E?'(?:[^']|'')*'`)
)

// maxExcerpt is how many bytes of each of pg_upgrade's files a message quotes.
const maxExcerpt = 1000

// explainPgUpgrade returns pg_upgrade's output as an error. It quotes the files that the output refers to, instead of
// their names, because they are deleted together with the new data.
func explainPgUpgrade(ctx context.Context, r modules.Reader, output string) error {
	message := logReference.ReplaceAllString(progressLines.ReplaceAllString(output, ""), "")
	message = listReference.ReplaceAllString(message, ":")
	files := detailsFile.FindAllString(output, -1)
	slices.Sort(files)
	for _, file := range slices.Compact(files) {
		content, _ := r.ReadFile(ctx, file, 256<<20) // a log has a line for each object
		text := passwordLiteral.ReplaceAllString(string(content), "$1'***'")
		if strings.HasSuffix(file, ".log") {
			text = boilerplate.ReplaceAllString(text, "")
			start := strings.Index(text, ": error: ")
			if start < 0 {
				start = max(0, len(text)-maxExcerpt)
			}
			text = text[start:]
		}
		if len(text) > maxExcerpt {
			text = fmt.Sprintf("%s [and %d more lines]", text[:maxExcerpt], strings.Count(text[maxExcerpt:], "\n"))
		}
		message += " " + strings.TrimPrefix(text, ": ")
	}
	return errors.New("pg_upgrade: " + strings.Join(strings.Fields(message), " "))
}

// dumpedObject is an object in the output of pg_dumpall.
type dumpedObject struct{ database, kind, schema, name string }

func (o dumpedObject) String() string {
	if o.name == "" {
		return cmp.Or(o.database, "roles")
	}
	return fmt.Sprintf("%s %s in %s", strings.ToLower(o.kind), strings.TrimPrefix(o.schema+"."+o.name, "-."), o.database)
}

// restoreError is an error that psql has reported for a line of the dump.
type restoreError struct {
	line           int
	state, message string
	object         dumpedObject
}

var (
	psqlError = regexp.MustCompile(`(?m)^psql:.*?:(\d+): ERROR:  (\w{5}): (.*)(?:\n(?:[^p\n].*|p[^s].*|))*`)
	inlining  = regexp.MustCompile(`SQL function "(.*)" during inlining`)
	// These are the comments of pg_dumpall before each database, and of pg_dump before each object.
	databaseHeading = regexp.MustCompile(`^-- Database "(.*)" dump$`)
	objectHeading   = regexp.MustCompile(`^-- Name: (.*); Type: (.*); Schema: (.*); Owner: `)
)

// explainRestore returns psql's errors in restoring a dump, each with its objects, or nil if there were none.
func explainRestore(ctx context.Context, r modules.Reader, dump, stderr string, major int) error {
	var list []restoreError
	for _, match := range psqlError.FindAllStringSubmatch(stderr, -1) {
		line, _ := strconv.Atoi(match[1])
		e := restoreError{line: line, state: match[2], message: match[3]}
		if function := inlining.FindStringSubmatch(match[0]); function != nil {
			e.message += " in the function " + function[1] + ", which needs ALTER FUNCTION with SET search_path"
		}
		if e.message != "current user cannot be dropped" { // caused by --clean
			list = append(list, e)
		}
	}
	if len(list) == 0 {
		return nil
	}
	text, err := r.ReadFile(ctx, dump, 1<<30)
	if err != nil {
		return fmt.Errorf("the schema cannot be restored (%s), and its dump cannot be read: %w", list[0].message, err)
	}
	locateErrors(string(text), list)
	summary := summarizeErrors(list)
	if strings.Contains(stderr, " bytes left out]\n") { // see modules.Result
		summary += "; there were too many errors to read all, so rehearse again once these are solved"
	}
	return fmt.Errorf("change or drop the schema objects that PostgreSQL %d rejects: %s", major, summary)
}

// locateErrors sets the object of each error. The errors are in the order of their lines.
func locateErrors(dump string, list []restoreError) {
	var current dumpedObject
	number := 0
	for line := range strings.SplitSeq(dump, "\n") {
		number++
		if match := databaseHeading.FindStringSubmatch(line); match != nil {
			current = dumpedObject{database: match[1]}
		} else if match := objectHeading.FindStringSubmatch(line); match != nil {
			current = dumpedObject{database: current.database, name: match[1], kind: match[2], schema: match[3]}
		}
		for ; len(list) > 0 && list[0].line == number; list = list[1:] {
			list[0].object = current
		}
	}
}

// summarizeErrors gives each cause once, with its objects. It only counts the errors that follow from an earlier one:
// those of an object that has failed already, and those that miss such an object.
func summarizeErrors(list []restoreError) string {
	type failedName struct{ database, name string }
	failedNames, failedObjects := map[failedName]bool{}, map[dumpedObject]bool{}
	var causes []string
	objects, followUps := map[string][]string{}, 0
	for _, e := range list {
		missesFailed := slices.Contains([]string{"42883", "42P01", "42704", "42809", "3F000"}, e.state) &&
			slices.ContainsFunc(findMissingNames(e.message), func(name string) bool {
				return failedNames[failedName{e.object.database, name}]
			})
		if missesFailed || e.object.name != "" && failedObjects[e.object] {
			followUps++
		} else {
			if objects[e.message] == nil {
				causes = append(causes, e.message)
			}
			objects[e.message] = append(objects[e.message], e.object.String())
		}
		name, _, _ := strings.Cut(e.object.name, "(") // a function has its arguments
		failedNames[failedName{e.object.database, unquoteName(name)}], failedObjects[e.object] = true, true
	}
	for i, message := range causes {
		causes[i] = census.List(objects[message]) + ": " + message
	}
	if followUps > 0 {
		return fmt.Sprintf("%s (errors that follow from these: %d)", joinErrors(causes), followUps)
	}
	return joinErrors(causes)
}

// qualifiedName matches a name with its schema. A dump writes the schema before all but built-in names.
var qualifiedName = regexp.MustCompile(`\.("[^"]+"|[^"]+" |[\pL\pN_$]+)`)

func findMissingNames(message string) (names []string) {
	for _, match := range qualifiedName.FindAllStringSubmatch(message, -1) {
		names = append(names, unquoteName(match[1]))
	}
	return names
}

func unquoteName(name string) string { return strings.Trim(name, `" `) }
