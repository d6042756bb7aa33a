package importer

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/hostcmd/importer/dump"
	"github.com/pgrun/pgrun/modules/quote"
)

// definitions are the lines of a schema's dump, by object.
type definitions map[string][]string

var (
	// ignoredLine matches comments, and what pgrun changes.
	ignoredLine = regexp.MustCompile(`^(--|$)| REPLICA IDENTITY (FULL|NOTHING|USING INDEX .*);$`)
	quotedText  = regexp.MustCompile(`'[^']*'|(?:"[^"]*")+`)
	// From version 16 on, a view on one table does not qualify its columns.
	qualifier = regexp.MustCompile(`(\b[a-z_]\w*|"[^"]*")\.`)
)

// allBefore17 is how GRANT ALL on a table is dumped from a server that lacks MAINTAIN.
const allBefore17 = "SELECT,INSERT,REFERENCES,DELETE,TRIGGER,TRUNCATE,UPDATE"

// keywords are the words that the new version needs quoted, sorted.
type keywords []string

func (s *session) readKeywords(ctx context.Context) (keywords, error) {
	words, err := s.queryList(ctx,
		"SELECT word FROM pg_catalog.pg_get_keywords() WHERE catcode OPERATOR(pg_catalog.<>) 'U'")
	slices.Sort(words)
	return words, err
}

// unquote removes the needless quotes from a line of a dump, so that a message can show it.
func (k keywords) unquote(line string) string {
	return quotedText.ReplaceAllStringFunc(line, func(text string) string {
		name := text[1 : len(text)-1]
		if _, isKeyword := slices.BinarySearch(k, name); isKeyword || !plainName.MatchString(text) {
			return text
		}
		return name
	})
}

func (k keywords) listDefinitions(entries dump.Entries) definitions {
	all := definitions{}
	for _, e := range entries {
		object := k.unquote(e.String())
		for line := range strings.SplitSeq(strings.ToValidUTF8(e.Definition+"\n"+e.SetOwner, "?"), "\n") {
			if !ignoredLine.MatchString(line) {
				all[object] = append(all[object], strings.Replace(k.unquote(strings.TrimSpace(line)), allBefore17, "ALL", 1))
			}
		}
	}
	return all
}

// describeDifference says how the two sides define an object, or returns "" if they agree.
func describeDifference(object string, source, local []string) string {
	normalize := func(lines []string) (plain []string) {
		for _, line := range lines {
			if strings.Contains(object, "VIEW ") && !strings.Contains(line, "FROM ") && !strings.Contains(line, "JOIN ") {
				line = qualifier.ReplaceAllString(line, "")
			}
			plain = append(plain, strings.TrimSuffix(line, ","))
		}
		return plain
	}
	switch {
	case slices.Equal(source, local):
		return ""
	case len(local) == 0:
		return "only on the source: " + strings.Join(source, " ")
	case len(source) == 0:
		return "only in the new cluster: " + strings.Join(local, " ")
	}
	source, local = normalize(source), normalize(local)
	var parts []string
	if only := subtract(source, local); len(only) > 0 {
		parts = append(parts, "the source has: "+strings.Join(only, " "))
	}
	if only := subtract(local, source); len(only) > 0 {
		parts = append(parts, "the new cluster has: "+strings.Join(only, " "))
	}
	if len(parts) == 0 && !slices.Equal(source, local) && !strings.Contains(object, "ACL ") {
		return "its lines have another order"
	}
	return strings.Join(parts, "; ")
}

// compareDumps returns the differences by object.
func (k keywords) compareDumps(sourceDump, localDump dump.Entries) facts {
	source, local, found := k.listDefinitions(sourceDump), k.listDefinitions(localDump), facts{}
	for _, side := range []definitions{source, local} {
		for object := range side {
			if text := describeDifference(object, source[object], local[object]); text != "" {
				found[object] = text
			}
		}
	}
	return found
}

func isAnyEntry(dump.Entry) bool { return true }

// recordBaseline stores how freshly restored entries differ from their dump. Those differences come from the versions,
// not from a change.
func (l *link) recordBaseline(ctx context.Context, source dump.Entries, isFresh func(dump.Entry) bool) error {
	schema, err := l.dumpSchema(ctx, l.local)
	if err != nil {
		return err
	}
	words, err := l.local.readKeywords(ctx)
	if err != nil {
		return err
	}
	_, source = splitDeferred(source, schema.Objects)
	source, _ = source.Partition(isFresh)
	local, _ := schema.Objects.Partition(isFresh)
	return l.local.exec(ctx, factBaseline.formatStore(words.compareDumps(source, local)))
}

// findChanges returns the differences of two dumps that the baseline does not explain, by object.
func (l *link) findChanges(ctx context.Context, words keywords, source, local dump.Entries) (facts, error) {
	stored := map[factKind]facts{}
	for _, kind := range []factKind{factSchema, factBaseline, factDeferred} {
		var err error
		if stored[kind], err = l.local.readFacts(ctx, kind); err != nil {
			return nil, err
		}
	}
	if len(stored[factDeferred]) > 0 {
		_, source = splitDeferred(source, local)
	}
	renamed, err := l.renameRoles(ctx, source)
	if err != nil {
		return nil, err
	}
	isKnown := func(object, text string) bool {
		return text == "" || normalizeNames(stored[factBaseline][object]) == normalizeNames(text)
	}
	changes := words.compareDumps(renamed, local)
	maps.DeleteFunc(changes, isKnown)
	switch stored[factSchema][formatFact] {
	case formatRepairing:
		return nil, nil
	case "":
		former := words.compareDumps(removeVendorGrants(source), local)
		maps.DeleteFunc(changes, func(object, _ string) bool { return isKnown(object, former[object]) })
	}
	return changes, nil
}

// compareSchemas refuses each object that has changed on one side only.
func (l *link) compareSchemas(ctx context.Context) error {
	l.progress.set(gauge.Reading{What: "comparison of the schemas of " + l.database})
	source, local, err := l.dumpBoth(ctx)
	if err != nil {
		return err
	}
	words, err := l.local.readKeywords(ctx)
	if err != nil {
		return err
	}
	differences, err := l.findChanges(ctx, words, source, local)
	if len(differences) == 0 {
		return err
	}
	sent := source
	if l.name == Reverse {
		sent = local
	}
	var changes []string // in the order in which the statements can be run
	order := lists.Map(sent, func(e dump.Entry) string { return words.unquote(e.String()) })
	for _, object := range append(order, slices.Sorted(maps.Keys(differences))...) {
		text := differences[object]
		if delete(differences, object); text == "" {
			continue
		}
		if strings.HasPrefix(object, "USER MAPPING") {
			text = "it differs" // in a password, perhaps
		}
		changes = append(changes, fmt.Sprintf("\n  %s: %.400s", object, text))
	}
	if l.isReadOnly || !l.IgnoresSchema {
		l.refuseUnless("schema", fmt.Sprintf("the schema of %s has changed (objects: %d):%s", l.database, len(changes),
			strings.Join(changes[:min(len(changes), maxNames)], "")), l.adviseSchemaChange())
	}
	return nil
}

func (l *link) adviseSchemaChange() advice.Text {
	const onlyDDL = ". Do not repeat a migration's INSERT, UPDATE or DELETE, since those are replicated. If an " +
		"event trigger writes rows, first run SET session_replication_role = replica"
	if l.name == Reverse {
		return advice.Say("make the same change on the source, as " + l.Source.User +
			" after SET default_transaction_read_only = off, and run this again" + onlyDDL)
	}
	return advice.Format("make the same change on the new leader, with the same owner"+onlyDDL+
		"; pass each statement to `sudo -u postgres psql -p %s -d %s "+
		"-c 'SET default_transaction_read_only = off; SET client_encoding = UTF8' -c 'STATEMENT'`; "+
		"then run `pgrun import.yml`", l.Local.Ports[0],
		quote.ShellIfNeeded(l.database))
}
