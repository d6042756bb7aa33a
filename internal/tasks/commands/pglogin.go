package commands

import (
	"bufio"
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/md5"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/internal/tasks/module"
)

var (
	passwordLine = regexp.MustCompile(`^` + strings.Repeat(`((?:[^:\\]|\\.)*):`, 4) + `(.*)`)
	escaped      = regexp.MustCompile(`\\(.)`)
	challenge    = regexp.MustCompile(`^r=([^,]+),s=([^,]+),i=(\d{1,7})$`)
)

// login says where and as whom to connect.
type login struct {
	Database string      `param:"login_db|db"`
	User     string      `param:"login_user|login"`
	Password string      `param:"login_password"`
	Host     string      `param:"login_host|host"`
	Port     int         `param:"login_port|port"`
	Socket   string      `param:"login_unix_socket|unix_socket"`
	SSLMode  string      `param:"ssl_mode" choices:"disable,allow,prefer,require,verify-ca,verify-full"`
	CA       module.Path `param:"ca_cert|ssl_rootcert"`
}

// complete fills in what libpq takes from the environment and from ~/.pgpass.
func (l *login) complete(ctx context.Context, c *module.Call) {
	env := environment(c)
	if l.Socket != "" && (l.Host == "" || l.Host == "localhost") {
		l.Host = l.Socket
	}
	l.Host = cmp.Or(l.Host, env["PGHOST"], "/var/run/postgresql")
	l.Database = cmp.Or(l.Database, env["PGDATABASE"], l.User)
	l.CA = cmp.Or(l.CA, module.Path(env["HOME"]+"/.postgresql/root.crt"))
	if l.Password = cmp.Or(l.Password, env["PGPASSWORD"]); l.Password != "" {
		c.Hide(l.Password)
		return
	}
	wanted := []string{l.Host, strconv.Itoa(l.Port), l.Database, l.User}
	if path.IsAbs(l.Host) {
		wanted[0] = "localhost"
	}
	text, _ := c.Host.ReadFile(ctx, cmp.Or(env["PGPASSFILE"], env["HOME"]+"/.pgpass"), 0) // most users have none
	l.Password = storedPassword(string(text), wanted)
}

func storedPassword(text string, wanted []string) string {
	for _, line := range lines(text) {
		fields := passwordLine.FindStringSubmatch(line)
		fits := fields != nil
		for at, want := range wanted {
			fits = fits && (fields[at+1] == "*" || escaped.ReplaceAllString(fields[at+1], "$1") == want)
		}
		if fits {
			return escaped.ReplaceAllString(fields[5], "$1")
		}
	}
	return ""
}

func (l *login) dial(ctx context.Context, c *module.Call) (*postgres, error) {
	network, address := "tcp", net.JoinHostPort(l.Host, strconv.Itoa(l.Port))
	if path.IsAbs(l.Host) {
		network, address = "unix", fmt.Sprintf("%s/.s.PGSQL.%d", l.Host, l.Port)
	}
	conn, err := dial(ctx, c, network, address)
	return &postgres{conn, bufio.NewReader(conn)}, err
}

// session runs work in a session. When ctx ends, its statement is cancelled.
func (l *login) session(ctx context.Context, c *module.Call, work func(*postgres) error) error {
	l.complete(ctx, c)
	p, err := l.dial(ctx, c)
	if err != nil {
		return fmt.Errorf("unable to connect to database: %w", err)
	}
	conn := p.conn
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	key, err := l.start(ctx, c, p)
	if err != nil {
		return fmt.Errorf("unable to connect to database: %w", err)
	}
	err = work(p)
	_ = p.send("X", "") // or the server logs a lost connection
	if ctx.Err() != nil {
		ctx, stop := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
		defer stop()
		if other, err := l.dial(ctx, c); err == nil {
			other.cancel(ctx, key)
			_ = other.conn.Close()
		}
	}
	return err
}

// start logs in, and returns the key with which statements are cancelled.
func (l *login) start(ctx context.Context, c *module.Call, p *postgres) (key string, err error) {
	if !path.IsAbs(l.Host) && l.SSLMode != "disable" {
		if err := l.encrypt(ctx, c, p); err != nil {
			return "", err
		}
	}
	settings := []string{
		"user", l.User, "database", l.Database, "client_encoding", "UTF8", "DateStyle", "ISO", "", "",
	}
	err = p.send("", "\x00\x03\x00\x00"+strings.Join(settings, "\x00"))
	for kind := byte(0); err == nil && kind != 'Z'; {
		var m message
		switch kind, m, err = p.receive(); kind {
		case 'R':
			err = l.authenticate(p, m)
		case 'K':
			key = m.String()
		}
	}
	return key, err
}

func (l *login) encrypt(ctx context.Context, c *module.Call, p *postgres) error {
	if err := p.send("", "\x04\xd2\x16\x2f"); err != nil {
		return err
	}
	var agrees [1]byte // read past the buffer: nothing from before the handshake may stay in it
	if _, err := io.ReadFull(p.conn, agrees[:]); err != nil {
		return err
	}
	if agrees[0] != 'S' {
		if l.SSLMode == "allow" || l.SSLMode == "prefer" {
			return nil
		}
		return fmt.Errorf("the server does not speak TLS, and ssl_mode is %s", l.SSLMode)
	}
	secure := &tls.Config{ServerName: l.Host, InsecureSkipVerify: true} // VerifyConnection does it as libpq does
	text, _ := c.Host.ReadFile(ctx, string(l.CA), 0)
	if strings.HasPrefix(l.SSLMode, "verify") || l.SSLMode == "require" && text != nil {
		secure.VerifyConnection = func(state tls.ConnectionState) error { return l.verify(text, state.PeerCertificates) }
	}
	p.conn = tls.Client(p.conn, secure)
	p.in.Reset(p.conn)
	return nil
}

func (l *login) verify(authorities []byte, chain []*x509.Certificate) error {
	o := x509.VerifyOptions{Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool()}
	if !o.Roots.AppendCertsFromPEM(authorities) {
		return fmt.Errorf("no certificate can be read from %s: name the authority with ca_cert", l.CA)
	}
	for _, certificate := range chain[1:] {
		o.Intermediates.AddCert(certificate)
	}
	if l.SSLMode == "verify-full" {
		o.DNSName = l.Host
	}
	_, err := chain[0].Verify(o)
	return err
}

func (l *login) authenticate(p *postgres, m message) error {
	switch method := m.number(4); {
	case method == 0:
		return nil
	case l.Password == "":
		return errors.New("the server asks for a password: give login_password")
	case method == 3:
		return p.send("p", l.Password+"\x00")
	case method == 5:
		inner := fmt.Appendf(nil, "%x%s", md5.Sum([]byte(l.Password+l.User)), m.Bytes())
		return p.send("p", fmt.Sprintf("md5%x\x00", md5.Sum(inner)))
	case method == 10:
		return l.scram(p)
	}
	return errors.New("pg_hba.conf asks for a method other than peer, trust, password, md5 and scram-sha-256")
}

// scram proves that both sides know the password, as RFC 5802 says.
func (l *login) scram(p *postgres) error {
	nonce := rand.Text()
	first := "n,,n=,r=" + nonce
	asked, err := p.sasl("SCRAM-SHA-256\x00" + string(binary.BigEndian.AppendUint32(nil, uint32(len(first)))) + first)
	if err != nil {
		return err
	}
	parts := challenge.FindStringSubmatch(asked)
	if parts == nil || !strings.HasPrefix(parts[1], nonce) {
		return errors.New("the server's SCRAM challenge is not valid")
	}
	salt, _ := base64.StdEncoding.DecodeString(parts[2]) // with a wrong one the proof fails
	rounds, _ := strconv.Atoi(parts[3])
	salted, err := pbkdf2.Key(sha256.New, l.Password, salt, rounds, sha256.Size)
	if err != nil {
		return err
	}
	final := "c=biws,r=" + parts[1]
	all, proof := first[3:]+","+asked+","+final, sign(salted, "Client Key")
	stored := sha256.Sum256(proof)
	subtle.XORBytes(proof, proof, sign(stored[:], all))
	said, err := p.sasl(final + ",p=" + base64.StdEncoding.EncodeToString(proof))
	if err != nil {
		return err
	}
	if said != "v="+base64.StdEncoding.EncodeToString(sign(sign(salted, "Server Key"), all)) {
		return errors.New("the server does not know the password: it may not be the one that was meant")
	}
	return nil
}

func (p *postgres) sasl(text string) (string, error) {
	if err := p.send("p", text); err != nil {
		return "", err
	}
	_, m, err := p.receive()
	if err != nil {
		return "", err
	}
	m.Next(4)
	return m.String(), nil
}

func sign(key []byte, text string) []byte {
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(text))
	return mac.Sum(nil)
}
