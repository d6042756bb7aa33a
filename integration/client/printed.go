package client

import (
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// Printed holds the connection strings in the output of pgrun connect.
type Printed struct {
	// Psql is a shell command for the application's address, and DirectPsql the printed one, which has no pool.
	Psql, DirectPsql string
	URI              string
	JDBC             string
}

// ParsePrinted reads the output of pgrun connect.
func ParsePrinted(output string) (Printed, error) {
	lines := map[string]string{}
	for _, found := range labelledLine.FindAllStringSubmatch(output, -1) {
		lines[found[1]] = found[2]
	}
	p := Printed{DirectPsql: lines["psql"], URI: lines["libpq, pgx, psycopg"], JDBC: lines["JDBC"]}
	p.Psql = "psql '" + p.URI + "'"
	if p.DirectPsql == "" || p.URI == "" || p.JDBC == "" {
		return p, fmt.Errorf("no line for psql, libpq or JDBC in:\n%s", output)
	}
	return p, nil
}

var (
	labelledLine = regexp.MustCompile(`(?m)^ +(psql|libpq, pgx, psycopg|JDBC) +(\S.*)$`)
	rootOption   = regexp.MustCompile(`sslrootcert=([^&']+)`)
	hostList     = regexp.MustCompile(`(?:@|jdbc:postgresql://)([^/]+)/`)
)

// CAFile returns the path of the CA certificate in the connection strings, or "" without TLS.
func (p Printed) CAFile() (string, error) {
	found := rootOption.FindStringSubmatch(p.URI)
	if found == nil {
		return "", nil
	}
	return url.PathUnescape(found[1])
}

// URIWithCA returns the URI for a client that has the CA's certificate at another path.
func (p Printed) URIWithCA(path string) string {
	return rootOption.ReplaceAllLiteralString(p.URI, "sslrootcert="+(&url.URL{Path: path}).EscapedPath())
}

// Reversed returns the strings with their hosts in the opposite order.
func (p Printed) Reversed() Printed {
	return Printed{Psql: reverseHosts(p.Psql), DirectPsql: reverseHosts(p.DirectPsql),
		URI: reverseHosts(p.URI), JDBC: reverseHosts(p.JDBC)}
}

func reverseHosts(s string) string {
	found := hostList.FindStringSubmatch(s)
	if found == nil {
		return s
	}
	hosts := strings.Split(found[1], ",")
	slices.Reverse(hosts)
	return strings.Replace(s, found[1], strings.Join(hosts, ","), 1)
}
