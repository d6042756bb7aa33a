package connstring

import (
	"strings"
	"testing"
)

func TestConnectionStrings(t *testing.T) {
	balanced := []Host{{"10.0.0.20", 5000}, {"fd00::21", 5000}}
	servers := []Host{{"10.0.0.11", 5432}, {"10.0.0.12", 5432}}
	for _, c := range []struct {
		way               Target
		uri, jdbc, dotnet string
	}{
		{Target{Hosts: balanced, Role: "app", Database: "app", Timeout: 3},
			"postgresql://app@10.0.0.20:5000,[fd00::21]:5000/app?connect_timeout=3",
			"jdbc:postgresql://10.0.0.20:5000,[fd00::21]:5000/app?user=app&connectTimeout=3",
			"Host=10.0.0.20:5000,[fd00::21]:5000;Username=app;Database=app;Timeout=3"},
		{Target{Hosts: servers, Role: "app", Database: "app", Timeout: 3, SessionAttrs: ReadWrite},
			"postgresql://app@10.0.0.11:5432,10.0.0.12:5432/app?target_session_attrs=read-write&connect_timeout=3",
			"jdbc:postgresql://10.0.0.11:5432,10.0.0.12:5432/app?user=app&targetServerType=primary&connectTimeout=3",
			"Host=10.0.0.11:5432,10.0.0.12:5432;Username=app;Database=app;Target Session Attributes=read-write;Timeout=3"},
		{Target{Hosts: servers[:1], Role: "o'neill; x", Database: "a b/c", Timeout: 10, SessionAttrs: PreferStandby},
			"postgresql://o%27neill;%20x@10.0.0.11:5432/a%20b/c?target_session_attrs=prefer-standby&connect_timeout=10",
			"jdbc:postgresql://10.0.0.11:5432/a%20b%2Fc?user=o%27neill%3B+x&targetServerType=preferSecondary&" +
				"connectTimeout=10",
			`Host=10.0.0.11:5432;Username="o'neill; x";Database="a b/c";Target Session Attributes=prefer-standby;` +
				`Timeout=10`},
		{Target{Hosts: servers[:1], Role: "app", Database: "app", Timeout: 10, SessionAttrs: ReadWrite, CAFile: "ca.crt"},
			"postgresql://app@10.0.0.11:5432/app?target_session_attrs=read-write&" +
				"connect_timeout=10&sslmode=verify-full&sslrootcert=ca.crt",
			"jdbc:postgresql://10.0.0.11:5432/app?user=app&targetServerType=primary&" +
				"connectTimeout=10&sslmode=verify-full&sslrootcert=ca.crt",
			"Host=10.0.0.11:5432;Username=app;Database=app;Target Session Attributes=read-write;" +
				"Timeout=10;SSL Mode=VerifyFull;Root Certificate=ca.crt"},
	} {
		if got := c.way.URI(); got != c.uri {
			t.Errorf("URI\n%s, want\n%s", got, c.uri)
		}
		if got := c.way.JDBC(); got != c.jdbc {
			t.Errorf("JDBC\n%s, want\n%s", got, c.jdbc)
		}
		if got := c.way.DotNet(); got != c.dotnet {
			t.Errorf(".NET\n%s, want\n%s", got, c.dotnet)
		}
	}
}

// A name can contain any character, and must not corrupt the terminal.
func TestScreenIsPrintableAndShort(t *testing.T) {
	target := Target{Hosts: []Host{{"10.0.0.20", 5000}}, Role: "a\x1b[2J\nb", Database: "c\rd", CAFile: "ca.crt",
		PoolMode: TransactionPool}
	for _, d := range append(listDrivers(), Driver{}) {
		text := Screen{Application: target, Direct: target, Driver: d, Notes: []string{target.Role}}.Text()
		if strings.ContainsAny(text, "\x1b\r") || strings.Count(text, "\n") > 22 {
			t.Errorf("%s: %q", d.Name, text)
		}
	}
}
