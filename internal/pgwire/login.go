package pgwire

import (
	"bufio"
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
)

var (
	passwordLine = regexp.MustCompile(`^` + strings.Repeat(`((?:[^:\\]|\\.)*):`, 4) + `(.*)`)
	escaped      = regexp.MustCompile(`\\(.)`)
	challenge    = regexp.MustCompile(`^r=([^,]+),s=([^,]+),i=(\d{1,7})$`)
)

// Login says where and as whom to connect.
type Login struct {
	Host                     string // or the folder of a socket
	Port                     int
	Database, User, Password string
	SSLMode                  string // as in libpq
	Authorities              []byte // in PEM; nil if there is no such file
	Dial                     func(ctx context.Context, network, address string) (net.Conn, error)
}

// StoredPassword returns the password that the text of a ~/.pgpass has for the login.
func (l *Login) StoredPassword(text string) string {
	wanted := []string{l.Host, strconv.Itoa(l.Port), l.Database, l.User}
	if path.IsAbs(l.Host) {
		wanted[0] = "localhost"
	}
	for _, line := range strings.FieldsFunc(text, func(r rune) bool { return r == '\n' || r == '\r' }) {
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

func (l *Login) dial(ctx context.Context) (*Conn, error) {
	network, address := "tcp", net.JoinHostPort(l.Host, strconv.Itoa(l.Port))
	if path.IsAbs(l.Host) {
		network, address = "unix", fmt.Sprintf("%s/.s.PGSQL.%d", l.Host, l.Port)
	}
	conn, err := l.Dial(ctx, network, address)
	return &Conn{conn, bufio.NewReader(conn)}, err
}

// Session runs work in a session. When ctx ends, its statement is cancelled.
func (l *Login) Session(ctx context.Context, work func(*Conn) error) error {
	p, err := l.dial(ctx)
	if err != nil {
		return fmt.Errorf("unable to connect to database: %w", err)
	}
	conn := p.conn
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	key, err := l.start(p)
	if err != nil {
		return fmt.Errorf("unable to connect to database: %w", err)
	}
	err = work(p)
	_ = p.send("X", "") // or the server logs a lost connection
	if ctx.Err() != nil {
		ctx, stop := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
		defer stop()
		if other, err := l.dial(ctx); err == nil {
			other.cancel(ctx, key)
			_ = other.conn.Close()
		}
	}
	return err
}

// start logs in, and returns the key with which statements are cancelled.
func (l *Login) start(p *Conn) (key string, err error) {
	if !path.IsAbs(l.Host) && l.SSLMode != "disable" {
		if err := l.encrypt(p); err != nil {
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

func (l *Login) encrypt(p *Conn) error {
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
		return ErrNoTLS
	}
	secure := &tls.Config{ServerName: l.Host, InsecureSkipVerify: true} // VerifyConnection does it as libpq does
	if strings.HasPrefix(l.SSLMode, "verify") || l.SSLMode == "require" && l.Authorities != nil {
		secure.VerifyConnection = func(state tls.ConnectionState) error { return l.verify(state.PeerCertificates) }
	}
	p.conn = tls.Client(p.conn, secure)
	p.in.Reset(p.conn)
	return nil
}

func (l *Login) verify(chain []*x509.Certificate) error {
	o := x509.VerifyOptions{Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool()}
	if !o.Roots.AppendCertsFromPEM(l.Authorities) {
		return ErrNoAuthority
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

func (l *Login) authenticate(p *Conn, m message) error {
	switch method := m.number(4); {
	case method == 0:
		return nil
	case l.Password == "":
		return ErrNoPassword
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
func (l *Login) scram(p *Conn) error {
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

func (p *Conn) sasl(text string) (string, error) {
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
