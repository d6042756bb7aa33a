package pgclient

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math"
	"net"
	"os"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/xdg-go/stringprep"

	"github.com/pgrun/pgrun/modules/quote"
)

// closeTimeout limits the cancel request and the Terminate message at the end of a session.
const closeTimeout = 5 * time.Second

// Login holds connection parameters. The process's environment and home directory are ignored.
type Login struct {
	Host                     string // or the directory of a socket
	Port                     int
	Database, User, Password string
	SSLMode                  string // as in libpq, except that allow is treated as prefer
	ChannelBinding           string // as in libpq; "" is prefer
	KeepsDateStyle           bool   // the session has the server's DateStyle, not ISO
	IsReplication            bool   // the session also accepts the commands of logical replication
	Options                  string // as in PGOPTIONS
	CA                       []byte // certificates in PEM; nil if there is no such file
	Dial                     func(ctx context.Context, network, address string) (net.Conn, error)
}

// Session opens a connection and calls work with it. When ctx is done, the running statement is cancelled.
func (l *Login) Session(ctx context.Context, work func(*Conn) error) error {
	conn, err := l.connect(ctx)
	if err != nil {
		return fmt.Errorf("unable to connect to database: %w", err)
	}
	err = work(&Conn{conn})
	closing, stop := context.WithTimeout(context.WithoutCancel(ctx), closeTimeout)
	defer stop()
	if ctx.Err() != nil {
		// if this fails, the server ends the statement when it next writes to the closed connection
		_ = conn.CancelRequest(closing)
	}
	_ = conn.Close(closing) // only the result of work matters
	return err
}

// connect tries TLS first, then plain text if the mode allows it, because pg_hba.conf may use hostnossl.
func (l *Login) connect(ctx context.Context) (*pgconn.PgConn, error) {
	if l.Port < 1 || l.Port > math.MaxUint16 {
		return nil, fmt.Errorf("%d is not a port number", l.Port)
	}
	config, err := l.buildConfig()
	if err != nil {
		return nil, err
	}
	encrypted := l.tlsConfig()
	conn, err := l.authenticate(ctx, config, encrypted)
	if err == nil {
		return conn, nil
	}
	if _, unreachable := errors.AsType[dialError](err); unreachable || encrypted == nil || l.requiresTLS() {
		return nil, err
	}
	conn, plain := l.authenticate(ctx, config, nil)
	switch {
	case plain == nil:
		return conn, nil
	case errors.Is(err, ErrNoTLS), err.Error() == plain.Error():
		return nil, plain
	}
	return nil, fmt.Errorf("%w; without TLS: %w", err, plain)
}

// authenticate connects to the server and logs in.
func (l *Login) authenticate(ctx context.Context, base *pgconn.Config, encrypted *tls.Config) (*pgconn.PgConn, error) {
	attempt := func(password, methods string) (*pgconn.PgConn, error) {
		config := base.Copy()
		config.TLSConfig, config.Password, config.RequireAuth = encrypted, password, methods
		conn, err := pgconn.ConnectConfig(ctx, config)
		if err != nil {
			return nil, describeLoginError(err)
		}
		return conn, nil
	}
	if l.Password == "" {
		conn, err := attempt("", "none")
		if errors.Is(err, errOtherMethod) {
			return nil, ErrNoPassword
		}
		return conn, err
	}
	// SCRAM needs the SASLprep-normalized password, but other methods need the raw one, so try each in turn. pgconn
	// accepts only one password per attempt, and its own normalization differs from PostgreSQL's.
	if prepared := SASLPrep(l.Password); prepared != l.Password {
		if conn, err := attempt(prepared, "none,scram-sha-256"); !errors.Is(err, errOtherMethod) {
			return conn, err
		}
	}
	return attempt(l.Password, "none,password,md5,scram-sha-256")
}

// SASLPrep returns the SASLprep-normalized password. Like PostgreSQL, it returns the password unchanged if SASLprep
// prohibits it.
func SASLPrep(password string) string {
	prepared, err := stringprep.SASLprep.Prepare(password)
	if err != nil {
		return password
	}
	return prepared
}

var errOtherMethod = errors.New(
	"pg_hba.conf requires a method other than peer, trust, password, md5 or scram-sha-256")

// dialError is a failure to open the connection.
type dialError struct{ error }

func (e dialError) Unwrap() error { return e.error }

// describeLoginError classifies a login error. If pgconn exports no type for an error, the error's text is matched
// instead.
func describeLoginError(err error) error {
	if failed, is := errors.AsType[dialError](err); is {
		return failed
	}
	if rejected, is := errors.AsType[certificateError](err); is {
		return rejected
	}
	switch text := err.Error(); {
	case strings.Contains(text, "require_auth check failed"):
		return errOtherMethod
	case strings.Contains(text, "server refused TLS connection"):
		return ErrNoTLS
	}
	return describeError(err)
}

func (l *Login) buildConfig() (*pgconn.Config, error) {
	config, err := neutralConfig()
	if err != nil {
		return nil, err
	}
	config.Host, config.Port, config.Database, config.User = l.Host, uint16(l.Port), l.Database, l.User
	config.RuntimeParams = map[string]string{"client_encoding": "UTF8", "DateStyle": "ISO"}
	if l.KeepsDateStyle {
		delete(config.RuntimeParams, "DateStyle")
	}
	config.ChannelBinding = cmp.Or(l.ChannelBinding, config.ChannelBinding)
	if l.IsReplication {
		config.RuntimeParams["replication"] = "database"
	}
	if l.Options != "" {
		config.RuntimeParams["options"] = l.Options
	}
	config.MaxProtocolMessageBodyLen = maxReply
	config.LookupFunc = func(_ context.Context, host string) ([]string, error) { return []string{host}, nil }
	config.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := l.Dial(ctx, network, address)
		if err != nil {
			return nil, dialError{err}
		}
		return conn, nil
	}
	return config, nil
}

// neutralDSN overrides every PG* variable and default file that pgconn would read.
const neutralDSN = `host=localhost port=5432 user=none password=none connect_timeout=0 sslmode=disable sslrootcert=''
sslcert='' sslkey='' sslcertmode=disable sslnegotiation=postgres target_session_attrs=any channel_binding=prefer
require_auth='' min_protocol_version=3.0 max_protocol_version=3.0`

// neutralConfig returns a configuration that ignores the environment. It must call ParseConfig, because pgconn rejects
// a Config created in any other way.
func neutralConfig() (*pgconn.Config, error) {
	if os.Getenv("PGSERVICE") == "" {
		return pgconn.ParseConfig(neutralDSN)
	}
	// PGSERVICE can be overridden only by naming another service.
	file, err := os.CreateTemp("", "pgrun-service")
	if err != nil {
		return nil, fmt.Errorf("cannot override PGSERVICE: %w", err)
	}
	defer os.Remove(file.Name())
	defer file.Close()
	if _, err := file.WriteString("[empty]\n"); err != nil {
		return nil, fmt.Errorf("cannot override PGSERVICE: %w", err)
	}
	return pgconn.ParseConfig(neutralDSN + " service=empty servicefile=" + quote.Conninfo(file.Name()))
}
