// Package dump splits the dump of a schema into its objects, so that they can be restored and compared one by one. The
// dump must have been taken with --quote-all-identifiers.
package dump

import (
	"errors"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
)

// Entry is an entry of the archive's table of contents, such as a table, its comment or its privileges.
type Entry struct {
	ID    string
	Needs []string // the IDs of the entries that it depends on
	OID   string   // of the object on the dumped server, or 0

	Type, Schema, Name string
	// Settings choose the tablespace and the access method, for one transaction.
	Settings   string
	Definition string
	SetOwner   string // a statement, or ""
}

// String names the entry. Apart from default privileges, no other entry of the database has that name.
func (e Entry) String() string {
	return strings.ToValidUTF8(e.Type+" "+strings.TrimPrefix(e.Schema+".", "-.")+e.Name, "?")
}

// Entries are in an order in which they can be restored.
type Entries []Entry

// Schema is the dump of a database without its rows.
type Schema struct {
	// Database has CREATE DATABASE and the comment, without the owner, the privileges and the settings.
	Database Entries
	Objects  Entries
}

var (
	listLine = regexp.MustCompile(`(?m)^(\d+); (\d+) (\d+) `)
	header   = regexp.MustCompile(`(?m)^--\n-- TOC entry (\d+) \(class (\d+) OID (\d+)\)\n(?:-- Dependencies:(.*)\n)?` +
		`-- Name: (.*); Type: (.*); Schema: (.*); Owner: .*\n(?:-- .*\n)*--\n`)
)

// Parse reads what pg_restore --create prints with --list, and with --verbose --file. The list tells the script's
// headers from text that a user has pasted into a function.
func Parse(list, script string) (s Schema, err error) {
	listed := map[[3]string]bool{}
	for _, m := range listLine.FindAllStringSubmatch(list, -1) {
		listed[[3]string(m[1:])] = true
	}
	headers := slices.DeleteFunc(header.FindAllStringSubmatchIndex(script, -1), func(m []int) bool {
		return !listed[[3]string{script[m[2]:m[3]], script[m[4]:m[5]], script[m[6]:m[7]]}]
	})
	end := strings.LastIndex(script, "\n-- Completed on ")
	if end < 0 || len(headers) != len(listed) {
		return s, errors.New("the script that pg_restore has written does not match its table of contents")
	}
	var storage storageSettings
	for i, at := range headers {
		m, next := header.FindStringSubmatch(script[at[0]:at[1]]), end
		if i+1 < len(headers) {
			next = headers[i+1][0]
		}
		e := Entry{ID: m[1], OID: m[3], Needs: strings.Fields(m[4]), Name: m[5], Type: m[6], Schema: m[7],
			Settings: storage.tablespace + storage.accessMethod}
		e.Definition = storage.cutFrom(script[at[1]:next])
		s.add(e)
	}
	return s, nil
}

// storageSettings are set before the header of the first entry that needs them, and stay.
type storageSettings struct{ tablespace, accessMethod string }

func (s *storageSettings) cutFrom(text string) string {
	for {
		rest, last := cutLastLine(text)
		switch local := strings.Replace(last, " ", " LOCAL ", 1); {
		case strings.HasPrefix(last, "SET default_tablespace "):
			s.tablespace = local
		case strings.HasPrefix(last, "SET default_table_access_method "):
			s.accessMethod = local
		default:
			return strings.TrimSpace(text)
		}
		text = rest
	}
}

func cutLastLine(text string) (rest, last string) {
	text = strings.TrimSpace(text)
	at := strings.LastIndexByte(text, '\n') + 1
	return text[:at], text[at:]
}

// name matches an identifier. In the statements that it adds, pg_restore quotes only where its own version needs that.
const name = `(?:(?:"[^"]*")+|[a-z_][a-z0-9_]*)`

// ownerStatement is followed only by the access method of a partitioned table.
var ownerStatement = regexp.MustCompile(`(?:^|\n\n)(ALTER (?:[^"\n;]|"[^"]*")+ OWNER TO ` + name + `;)` +
	`(\s+ALTER TABLE .* SET ACCESS METHOD ` + name + `;)?$`)

func (s *Schema) add(e Entry) {
	switch isAboutDatabase := e.Schema == "-" && e.OID == "0" && strings.HasPrefix(e.Name, "DATABASE "); {
	case e.Type == "DATABASE":
		e.Definition, _, _ = strings.Cut(e.Definition, ";\n") // psql's commands follow
		s.Database = append(s.Database, e)
	case isAboutDatabase && e.Type == "COMMENT":
		s.Database = append(s.Database, e)
	case isAboutDatabase, e.Type == "DATABASE PROPERTIES":
	default:
		if m := ownerStatement.FindStringSubmatch(e.Definition); m != nil {
			e.Definition, e.SetOwner = strings.TrimSuffix(e.Definition, m[0])+m[2], m[1]
		}
		s.Objects = append(s.Objects, e)
	}
}
