// Package pgtest is a fake PostgreSQL server for unit tests.
package pgtest

import (
	"crypto/tls"
	"io"
	"net"

	"github.com/jackc/pgx/v5/pgproto3"
)

// Reply is the sequence of messages sent in response to a query.
type Reply = []pgproto3.BackendMessage

// Value returns a reply with one row and one integer column, named n.
func Value(text string) Reply {
	return Reply{
		&pgproto3.RowDescription{Fields: []pgproto3.FieldDescription{{Name: []byte("n"), DataTypeOID: 23}}},
		&pgproto3.DataRow{Values: [][]byte{[]byte(text)}},
		&pgproto3.CommandComplete{CommandTag: []byte("SELECT 1")},
	}
}

// Done is the reply of a statement that returns no rows.
func Done(tag string) Reply { return Reply{&pgproto3.CommandComplete{CommandTag: []byte(tag)}} }

// Failure is the reply of a statement that fails.
func Failure(message, hint string) Reply {
	return Reply{&pgproto3.ErrorResponse{Severity: "ERROR", Message: message, Hint: hint}}
}

// Session is a client that has sent its startup message.
type Session struct {
	*pgproto3.Backend
	Parameters map[string]string
	Encrypted  bool
}

// Server is a fake PostgreSQL server.
type Server struct {
	TLS *tls.Config // nil for a server without TLS
	// Authenticate returns the reason for rejecting a client, or "". If it is nil, all clients are accepted.
	Authenticate func(Session) string
	Answer       func(database, sql string) Reply
	Cancel       func() // called for each cancel request
}

// Password authenticates by a password in clear text.
func Password(password string) func(Session) string {
	return func(s Session) string {
		s.Send(&pgproto3.AuthenticationCleartextPassword{})
		_ = s.Flush() // on failure, Receive fails too
		message, _ := s.Receive()
		if given, is := message.(*pgproto3.PasswordMessage); !is || given.Password != password {
			return "password authentication failed"
		}
		return ""
	}
}

// Serve accepts connections until the listener is closed.
func (s Server) Serve(listener net.Listener) {
	for {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		go func() {
			defer conn.Close()
			s.handleStartup(conn, false)
		}()
	}
}

func (s Server) handleStartup(conn net.Conn, encrypted bool) {
	backend := pgproto3.NewBackend(conn, conn)
	message, _ := backend.ReceiveStartupMessage() // an error ends the session
	switch m := message.(type) {
	case *pgproto3.SSLRequest:
		if s.TLS == nil {
			_, _ = io.WriteString(conn, "N")
			s.handleStartup(conn, false)
			return
		}
		_, _ = io.WriteString(conn, "S")
		s.handleStartup(tls.Server(conn, s.TLS), true)
	case *pgproto3.CancelRequest:
		if s.Cancel != nil {
			s.Cancel()
		}
	case *pgproto3.StartupMessage:
		s.serveSession(Session{backend, m.Parameters, encrypted})
	}
}

func (s Server) serveSession(session Session) {
	if s.Authenticate != nil {
		if why := s.Authenticate(session); why != "" {
			session.Send(&pgproto3.ErrorResponse{Severity: "FATAL", Message: why})
			_ = session.Flush() // the session ends anyway
			return
		}
	}
	session.Send(&pgproto3.AuthenticationOk{})
	session.Send(&pgproto3.BackendKeyData{ProcessID: 1, SecretKey: []byte("1234")})
	for {
		session.Send(&pgproto3.ReadyForQuery{TxStatus: 'I'})
		_ = session.Flush() // on failure, Receive fails too
		message, _ := session.Receive()
		query, is := message.(*pgproto3.Query)
		if !is {
			return
		}
		for _, m := range s.Answer(session.Parameters["database"], query.String) {
			session.Send(m)
		}
	}
}
