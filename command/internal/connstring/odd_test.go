package connstring

import (
	"encoding/csv"
	"encoding/json"
	"errors"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/base/escape/escapetest"
)

// login is what a driver reads from its settings.
type login struct{ Role, Database string }

const (
	doubleQuoted = `("(?:[^"\\]|\\.)*")`
	phpString    = `("(?:[^"\\$]|\\.)*"|'(?:[^'\\]|\\.)*')`
)

var (
	firstString = regexp.MustCompile(doubleQuoted)
	djangoLogin = regexp.MustCompile(`"NAME": ` + doubleQuoted + `, "USER": ` + doubleQuoted)
	nodeLogin   = regexp.MustCompile(`database: ` + doubleQuoted + `, user: ` + doubleQuoted)
	pdoLogin    = regexp.MustCompile(`^(?:putenv\(` + phpString + `\);\n)?\$pdo = new PDO\(` + phpString + `,\s+` +
		phpString)
	dotNetLogin = regexp.MustCompile(`;Username=("(?:[^"]|"")*"|[^;"'\s]*);Database=("(?:[^"]|"")*"|[^;"'\s]*);`)
)

// Each reader follows a driver's rules. TestOddValues, in the lab, runs the drivers themselves.
func TestDriversReadOddNamesBack(t *testing.T) {
	inPython := func(read func(string) (login, error)) func(string) (login, error) {
		return func(text string) (login, error) { return read(unquote(firstString.FindString(text))) }
	}
	readers := map[string]func(string) (login, error){
		"libpq": readLibpq, "pq": readLibpq, "psycopg": inPython(readLibpq), "asyncpg": inPython(readLibpq),
		"sqlalchemy": inPython(readSQLAlchemy), "django": readDjango, "rails": readRails, "node": readNode,
		"jdbc": readJDBC, "pdo": readPDO, "dotnet": readDotNet,
		"miniflux": func(text string) (login, error) { return readLibpq(strings.TrimPrefix(text, "DATABASE_URL=")) },
	}
	for _, d := range listDrivers() {
		for _, name := range escapetest.Strings(200) {
			text := d.Settings(Target{Hosts: []Host{{"db", 5432}}, Role: name, Database: name, PoolMode: NoPool})
			if got, err := readers[d.Name](text); err != nil || got != (login{name, name}) {
				t.Errorf("%s reads %q as %q (%v) from %s", d.Name, name, got, err, text)
			}
		}
	}
}

// unquote reads the escapes that Go, Python and PHP share.
func unquote(text string) string {
	if inner, ok := strings.CutPrefix(text, "'"); ok {
		return strings.NewReplacer(`\\`, `\`, `\'`, `'`).Replace(inner[:len(inner)-1])
	}
	value, _ := strconv.Unquote(text)
	return value
}

func readLibpq(text string) (login, error) {
	c, err := pgconn.ParseConfig(text)
	if err != nil {
		return login{}, err
	}
	return login{c.User, c.Database}, nil
}

func readSQLAlchemy(text string) (login, error) {
	u, err := url.Parse(text)
	if err != nil {
		return login{}, err
	}
	return login{u.User.Username(), u.Query().Get("dbname")}, nil
}

func readJDBC(text string) (login, error) {
	path, query, _ := strings.Cut(strings.TrimPrefix(text, "jdbc:postgresql://db:5432/"), "?")
	database, pathErr := url.QueryUnescape(path)
	values, err := url.ParseQuery(query)
	return login{values.Get("user"), database}, errors.Join(pathErr, err)
}

func readDjango(text string) (login, error) {
	found := djangoLogin.FindStringSubmatch(text)
	return login{unquote(found[2]), unquote(found[1])}, nil
}

func readNode(text string) (l login, err error) {
	found := nodeLogin.FindStringSubmatch(text)
	err = json.Unmarshal([]byte(`{"Database": `+found[1]+`, "Role": `+found[2]+`}`), &l)
	return l, err
}

func readRails(text string) (login, error) {
	if strings.Contains(text, "<%") {
		return login{}, errors.New("ERB would evaluate it")
	}
	var file map[string]map[string]string
	err := yaml.Unmarshal([]byte(text), &file)
	return login{file["production"]["username"], file["production"]["database"]}, err
}

func readPDO(text string) (login, error) {
	found := pdoLogin.FindStringSubmatch(text)
	dsn := strings.ReplaceAll(strings.TrimPrefix(unquote(found[2]), "pgsql:"), ";", " ")
	l, err := readLibpq(dsn)
	if found[1] != "" {
		l.Database = strings.TrimPrefix(unquote(found[1]), "PGDATABASE=")
	}
	if !strings.Contains(dsn, "user=") {
		l.Role = unquote(found[3])
	}
	return l, err
}

// readDotNet relies on ADO.NET's doubling of quotes, which is that of CSV.
func readDotNet(text string) (login, error) {
	found := dotNetLogin.FindStringSubmatch(text)
	reader := csv.NewReader(strings.NewReader(found[1] + ";" + found[2]))
	reader.Comma = ';'
	fields, err := reader.Read()
	if err != nil {
		return login{}, err
	}
	return login{fields[0], fields[1]}, nil
}
