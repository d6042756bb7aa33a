package pgclient

import "testing"

func TestStoredPassword(t *testing.T) {
	l := Login{Host: "/run/postgresql", Port: 5432, Database: "a:b", User: "app"}
	if got := l.StoredPassword("#\n*:*:*:other:no\nlocalhost:*:a\\:b:app:p\\:w\r\n"); got != "p:w" {
		t.Error(got)
	}
}
