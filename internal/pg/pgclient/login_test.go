package pgclient

import (
	"context"
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"maps"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/pgrun/pgrun/internal/pg/pgclient/pgtest"
)

// startServer returns a login whose dialer always connects to the test server, regardless of the host.
func startServer(t *testing.T, s pgtest.Server) Login {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	if s.Answer == nil {
		s.Answer = func(string, string) pgtest.Reply { return pgtest.Value("1") }
	}
	go s.Serve(listener)
	dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, network, listener.Addr().String())
	}
	return Login{Host: "db.test", Port: 5432, User: "app", Database: "shop", SSLMode: "prefer", Dial: dial}
}

func runQuery(ctx context.Context, l Login, sql string) error {
	return l.Session(ctx, func(c *Conn) error {
		_, err := c.Query(ctx, sql)
		return err
	})
}

// wantError expects no error if text is empty.
func wantError(t *testing.T, name string, err error, text string) {
	t.Helper()
	if err == nil {
		if text != "" {
			t.Errorf("%s: no error, want %q", name, text)
		}
		return
	}
	if text == "" || !strings.Contains(err.Error(), text) {
		t.Errorf("%s: got %v, want %q", name, err, text)
	}
}

func selfSigned(t *testing.T, name string, names []string, addresses ...net.IP) (*tls.Config, []byte) {
	t.Helper()
	public, key, _ := ed25519.GenerateKey(nil)
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, DNSNames: names, IPAddresses: addresses, NotAfter: time.Now().Add(time.Hour),
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, key)
	if err != nil {
		t.Fatal(err)
	}
	return &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}},
		pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

func TestHostIsVerifiedAsByLibpq(t *testing.T) {
	address := []net.IP{net.ParseIP("192.0.2.1")}
	for _, c := range []struct {
		host, common string
		names        []string
		addresses    []net.IP
		want         string
	}{
		{"db.test", "db.test", nil, nil, ""},
		{"DB.test", "*.test", nil, nil, ""},
		{"db.test", "db.test", nil, address, ""},
		{"db.test", "other", []string{"db.test"}, nil, ""},
		{"192.0.2.1", "192.0.2.1", []string{"db.test"}, nil, ""},
		{"192.0.2.1", "other", []string{"192.0.2.1"}, nil, ""},
		{"192.0.2.1", "other", nil, address, ""},
		{"db.test", "other", nil, nil, `valid for ["other"], not for db.test`},
		{"a.db.test", "*.test", nil, nil, "not for a.db.test"},
		{"db.test", "db.test", []string{"other.test"}, nil, "not for db.test"},
		{"192.0.2.2", "192.0.2.2", nil, address, "not for 192.0.2.2"},
	} {
		config, ca := selfSigned(t, c.common, c.names, c.addresses...)
		l := startServer(t, pgtest.Server{TLS: config})
		l.Host, l.SSLMode, l.CA = c.host, "verify-full", ca
		wantError(t, c.host+" and "+c.common, runQuery(t.Context(), l, "SELECT"), c.want)
	}
}

func TestSSLModes(t *testing.T) {
	config, ca := selfSigned(t, "other", nil)
	_, foreign := selfSigned(t, "db.test", nil)
	only := func(encrypted bool) pgtest.Server {
		return pgtest.Server{TLS: config, Authenticate: func(s pgtest.Session) string {
			if s.Encrypted != encrypted {
				return "no pg_hba.conf entry"
			}
			return ""
		}}
	}
	for name, c := range map[string]struct {
		server     pgtest.Server
		mode, want string
		ca         []byte
	}{
		"prefer, hostssl":       {only(true), "prefer", "", nil},
		"prefer, hostnossl":     {only(false), "prefer", "", nil},
		"prefer, no TLS":        {pgtest.Server{}, "prefer", "", nil},
		"allow, hostssl":        {only(true), "allow", "", nil},
		"disable, hostssl":      {only(true), "disable", "no pg_hba.conf entry", nil},
		"require, hostnossl":    {only(false), "require", "no pg_hba.conf entry", nil},
		"require, no TLS":       {pgtest.Server{}, "require", ErrNoTLS.Error(), nil},
		"require, no CA":        {only(true), "require", "", nil},
		"require, another CA":   {only(true), "require", "unknown authority", foreign},
		"verify-ca, other name": {only(true), "verify-ca", "", ca},
		"verify-ca, another CA": {only(false), "verify-ca", "unknown authority", foreign},
		"verify-ca, no CA":      {only(true), "verify-ca", ErrNoCA.Error(), nil},
	} {
		l := startServer(t, c.server)
		l.SSLMode, l.CA = c.mode, c.ca
		wantError(t, name, runQuery(t.Context(), l, "SELECT"), c.want)
	}
}

// scramServer implements the server side of RFC 5802 for an already normalized password.
func scramServer(password string) func(pgtest.Session) string {
	sign := func(key []byte, text string) []byte {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(text))
		return mac.Sum(nil)
	}
	exchange := func(s pgtest.Session, request pgproto3.BackendMessage, kind uint32) pgproto3.FrontendMessage {
		s.Send(request)
		_, _ = s.Flush(), s.SetAuthType(kind)
		message, _ := s.Receive()
		return message
	}
	return func(s pgtest.Session) string {
		offer := &pgproto3.AuthenticationSASL{AuthMechanisms: []string{"SCRAM-SHA-256"}}
		initial, is := exchange(s, offer, pgproto3.AuthTypeSASL).(*pgproto3.SASLInitialResponse)
		if !is {
			return "no first message"
		}
		first := string(initial.Data[3:])
		challenge := first[strings.Index(first, "r="):] + "more,s=c2FsdA==,i=1"
		response, is := exchange(s, &pgproto3.AuthenticationSASLContinue{Data: []byte(challenge)},
			pgproto3.AuthTypeSASLContinue).(*pgproto3.SASLResponse)
		if !is {
			return "no final message"
		}
		final, proof, _ := strings.Cut(string(response.Data), ",p=")
		salted, _ := pbkdf2.Key(sha256.New, password, []byte("salt"), 1, sha256.Size)
		all, key := first+","+challenge+","+final, sign(salted, "Client Key")
		stored := sha256.Sum256(key)
		for i, b := range sign(stored[:], all) {
			key[i] ^= b
		}
		if proof != base64.StdEncoding.EncodeToString(key) {
			return "password authentication failed"
		}
		signature := base64.StdEncoding.EncodeToString(sign(sign(salted, "Server Key"), all))
		s.Send(&pgproto3.AuthenticationSASLFinal{Data: []byte("v=" + signature)})
		return ""
	}
}

func TestPasswords(t *testing.T) {
	for name, c := range map[string]struct {
		server         func(pgtest.Session) string
		password, want string
	}{
		"SCRAM":                     {scramServer("secret"), "secret", ""},
		"SCRAM, wrong":              {scramServer("secret"), "other", "password authentication failed"},
		"SCRAM, none":               {scramServer("secret"), "", ErrNoPassword.Error()},
		"SCRAM, a ligature":         {scramServer("fine IX"), "\ufb01ne\u00a0\u2168", ""},
		"SCRAM, a soft hyphen":      {scramServer("ab"), "a\u00adb", ""},
		"SCRAM, prohibited":         {scramServer("\ufb01\a"), "\ufb01\a", ""},
		"clear text is not changed": {pgtest.Password("\ufb01ne"), "\ufb01ne", ""},
		"clear text, none":          {pgtest.Password("secret"), "", ErrNoPassword.Error()},
	} {
		l := startServer(t, pgtest.Server{Authenticate: c.server})
		l.Password = c.password
		wantError(t, name, runQuery(t.Context(), l, "SELECT"), c.want)
	}
}

func TestEnvironmentIsIgnored(t *testing.T) {
	for _, name := range strings.Fields(`HOST PORT DATABASE USER PASSWORD PASSFILE APPNAME CONNECT_TIMEOUT SSLMODE SSLKEY
SSLCERT SSLCERTMODE SSLSNI SSLROOTCERT SSLNEGOTIATION TARGETSESSIONATTRS SERVICE SERVICEFILE TZ OPTIONS
MINPROTOCOLVERSION MAXPROTOCOLVERSION CHANNELBINDING REQUIREAUTH`) {
		t.Setenv("PG"+name, "stray,stray")
	}
	got := make(chan map[string]string, 1)
	l := startServer(t, pgtest.Server{Authenticate: func(s pgtest.Session) string {
		got <- s.Parameters
		return ""
	}})
	if err := runQuery(t.Context(), l, "SELECT"); err != nil {
		t.Fatal(err)
	}
	want := map[string]string{"user": "app", "database": "shop", "client_encoding": "UTF8", "DateStyle": "ISO"}
	if sent := <-got; !maps.Equal(sent, want) {
		t.Errorf("the server got %v", sent)
	}
}

func TestRepliesThatEndAQuery(t *testing.T) {
	megabyte := pgtest.Value(strings.Repeat("x", 1<<20))
	for want, reply := range map[string]pgtest.Reply{
		"a row of more than 16 MiB": pgtest.Value(strings.Repeat("x", maxReply)),
		"select fewer rows":         append(megabyte[:1:1], slices.Repeat(megabyte[1:2], 17)...),
		ErrCopy.Error():             {&pgproto3.CopyInResponse{}},
		"no\nHINT:  why":            pgtest.Failure("no", "why"),
	} {
		l := startServer(t, pgtest.Server{Answer: func(string, string) pgtest.Reply { return reply }})
		wantError(t, want, runQuery(t.Context(), l, "SELECT"), want)
	}
}

func TestStatementIsCancelled(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	cancelled := make(chan bool, 2)
	l := startServer(t, pgtest.Server{Cancel: func() { cancelled <- true }, Answer: func(string, string) pgtest.Reply {
		interrupt()
		<-t.Context().Done()
		return nil
	}})
	if err := runQuery(ctx, l, "SELECT"); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
	if len(cancelled) == 0 {
		t.Error("the server got no cancel request")
	}
}
