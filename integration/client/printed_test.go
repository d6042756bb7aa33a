package client

import "testing"

func TestPrintedStringsAreReversed(t *testing.T) {
	p, err := ParsePrinted(`shop: role app, database app, writes

  psql                 psql 'postgresql://app@10.0.0.1:1,10.0.0.2:2/app?sslrootcert=/a%20b/ca.crt'
  libpq, pgx, psycopg  postgresql://app@10.0.0.1:1,10.0.0.2:2/app?sslrootcert=/a%20b/ca.crt
  JDBC                 jdbc:postgresql://10.0.0.1:1,10.0.0.2:2/app?user=app
`)
	if err != nil {
		t.Fatal(err)
	}
	want := Printed{
		Psql: "psql 'postgresql://app@10.0.0.2:2,10.0.0.1:1/app?sslrootcert=/a%20b/ca.crt'",
		URI:  "postgresql://app@10.0.0.2:2,10.0.0.1:1/app?sslrootcert=/a%20b/ca.crt",
		JDBC: "jdbc:postgresql://10.0.0.2:2,10.0.0.1:1/app?user=app",
	}
	want.DirectPsql = want.Psql
	if got := p.Reversed(); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	path, err := p.CAFile()
	if err != nil {
		t.Fatal(err)
	}
	if path != "/a b/ca.crt" {
		t.Errorf("the CA's file is %q", path)
	}
}
