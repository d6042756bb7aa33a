// Package pgclient connects to PostgreSQL with pgconn, following libpq's rules for TLS and passwords. It is for callers
// that need column types and command tags, or that run on machines without psql.
package pgclient

import (
	"context"
	"errors"
	"io"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
)

// Callers wrap these errors with advice for their users.
var (
	ErrNoPassword = errors.New("the server requires a password")
	ErrNoCA       = errors.New("no certificate can be read")
	ErrNoTLS      = errors.New("the server does not support TLS")
	ErrCopy       = errors.New("COPY cannot use STDIN or STDOUT here")
)

// ServerError is an error that the server has reported.
type ServerError struct {
	Code string // the SQLSTATE
	text string
}

func (e *ServerError) Error() string { return e.text }

// maxReply limits the size of a query result, in bytes.
const maxReply = 16 << 20

// Conn is a session. It uses the simple query protocol.
type Conn struct{ conn *pgconn.PgConn }

// Column describes a column of a reply.
type Column struct {
	Name string
	Type int // an OID
}

// Reply is the result of the last statement of a query.
type Reply struct {
	Tag     string
	Columns []Column
	Rows    [][]*string // nil is NULL
}

// Query runs SQL. After an error, the session is no longer usable.
func (c *Conn) Query(ctx context.Context, sql string) (Reply, error) {
	if strings.Contains(sql, "\x00") {
		return Reply{}, errors.New("SQL cannot contain a null byte")
	}
	// pgconn's Exec would block forever on COPY FROM STDIN.
	c.conn.Frontend().SendQuery(&pgproto3.Query{String: sql})
	if err := c.flush(ctx); err != nil {
		return Reply{}, describeError(err)
	}
	var last, next Reply
	for size := 0; size <= maxReply; {
		message, err := c.conn.ReceiveMessage(ctx)
		if err != nil {
			return last, describeError(err)
		}
		switch m := message.(type) {
		case *pgproto3.RowDescription:
			next.Columns = columnsOf(m)
		case *pgproto3.DataRow:
			size += next.addRow(m)
		case *pgproto3.CommandComplete:
			last, next = Reply{string(m.CommandTag), next.Columns, next.Rows}, Reply{}
		case *pgproto3.ErrorResponse:
			return last, describeError(pgconn.ErrorResponseToPgError(m))
		case *pgproto3.CopyInResponse, *pgproto3.CopyOutResponse:
			return last, ErrCopy
		case *pgproto3.ReadyForQuery:
			return last, nil
		}
	}
	return last, errors.New("the query returns more than 16 MiB: select fewer rows or columns")
}

// flush sends the buffered messages. It returns as soon as ctx is done, even if the server is not reading.
func (c *Conn) flush(ctx context.Context) error {
	defer context.AfterFunc(ctx, func() { _ = c.conn.Conn().Close() })()
	return c.conn.Frontend().Flush()
}

func columnsOf(m *pgproto3.RowDescription) []Column {
	columns := make([]Column, len(m.Fields))
	for i, field := range m.Fields {
		columns[i] = Column{Name: string(field.Name), Type: int(field.DataTypeOID)}
	}
	return columns
}

// addRow appends a row and returns its size. The row always has one value per column, regardless of how many the server
// sent.
func (r *Reply) addRow(m *pgproto3.DataRow) (size int) {
	row := make([]*string, len(r.Columns))
	for i, value := range m.Values[:min(len(row), len(m.Values))] {
		if value != nil {
			row[i] = new(string(value))
		}
		size += len(value)
	}
	r.Rows = append(r.Rows, row)
	return size + 2 + 4*len(row)
}

// describeError formats an error as psql would, without pgconn's wrapping.
func describeError(err error) error {
	if reported, is := errors.AsType[*pgconn.PgError](err); is {
		text := reported.Message
		if reported.Detail != "" {
			text += "\nDETAIL:  " + reported.Detail
		}
		if reported.Hint != "" {
			text += "\nHINT:  " + reported.Hint
		}
		return &ServerError{Code: reported.Code, text: text}
	}
	if _, is := errors.AsType[*pgproto3.ExceededMaxBodyLenErr](err); is {
		return errors.New("either the server is not PostgreSQL, or it sent a row of more than 16 MiB")
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return errors.New("the server closed the connection")
	}
	return err
}
