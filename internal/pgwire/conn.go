// Package pgwire is a small client of PostgreSQL. psql tells neither the types nor the tags of all statements, and a
// driver would add a megabyte to what every host is sent.
package pgwire

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
)

// Callers add to these errors what their users can do.
var (
	ErrNoPassword  = errors.New("the server asks for a password")
	ErrNoAuthority = errors.New("no certificate can be read")
	ErrNoTLS       = errors.New("the server does not speak TLS")
	ErrCopy        = errors.New("COPY cannot use STDIN or STDOUT here")
)

// mostRows bounds what a query returns, in bytes.
const mostRows = 16 << 20

// Conn is a session. It speaks the simple query protocol.
type Conn struct {
	conn net.Conn
	in   *bufio.Reader
}

// message is the body of a message that is being read. Past its end there are zeros.
type message struct{ *bytes.Buffer }

func (m message) number(size int) int {
	n := 0
	for _, b := range m.Next(size) {
		n = n<<8 | int(b)
	}
	return n
}

func (m message) text() string {
	text, _ := m.ReadString(0)
	return strings.TrimSuffix(text, "\x00")
}

// send writes a message. Those that begin a session have no kind.
func (p *Conn) send(kind, body string) error {
	_, err := p.conn.Write(append(binary.BigEndian.AppendUint32([]byte(kind), uint32(len(body)+4)), body...))
	return err
}

// receive returns the next message, and the server's error as an error.
func (p *Conn) receive() (byte, message, error) {
	var head [5]byte
	if _, err := io.ReadFull(p.in, head[:]); err != nil {
		return 0, message{}, fmt.Errorf("the server closed the connection: %w", err)
	}
	size := binary.BigEndian.Uint32(head[1:]) - 4
	if size > mostRows {
		return 0, message{}, errors.New("the server is not PostgreSQL, or sends a row of more than 16 MiB")
	}
	body := make([]byte, size)
	_, err := io.ReadFull(p.in, body)
	m := message{bytes.NewBuffer(body)}
	if head[0] != 'E' {
		return head[0], m, err
	}
	var said []string
	labels := map[byte]string{'M': "", 'D': "DETAIL:  ", 'H': "HINT:  "}
	for field := m.text(); field != ""; field = m.text() {
		if label, shown := labels[field[0]]; shown {
			said = append(said, label+field[1:])
		}
	}
	return 0, m, errors.New(strings.Join(said, "\n"))
}

// Column describes a column of a reply.
type Column struct {
	Name string
	Type int // an OID
}

// Reply is what the last statement of a query has returned.
type Reply struct {
	Tag     string
	Columns []Column
	Rows    [][]*string // nil is NULL
}

// Query runs SQL. After an error the session is of no more use.
func (p *Conn) Query(sql string) (Reply, error) {
	if strings.Contains(sql, "\x00") {
		return Reply{}, errors.New("SQL cannot have a null byte in it")
	}
	if err := p.send("Q", sql+"\x00"); err != nil {
		return Reply{}, err
	}
	var last, next Reply
	for size := 0; size <= mostRows; {
		kind, m, err := p.receive()
		if err != nil {
			return last, err
		}
		switch kind {
		case 'T':
			next.Columns = m.columns()
		case 'D':
			size += m.Len()
			next.Rows = append(next.Rows, m.row(len(next.Columns)))
		case 'C':
			last, next = Reply{m.text(), next.Columns, next.Rows}, Reply{}
		case 'G', 'H':
			return last, ErrCopy
		case 'Z':
			return last, nil
		}
	}
	return last, errors.New("the query returns more than 16 MiB: select less")
}

func (m message) columns() []Column {
	list := make([]Column, m.number(2))
	for at := range list {
		list[at].Name = m.text()
		m.Next(6) // table and attribute
		list[at].Type = m.number(4)
		m.Next(8) // size, modifier and format
	}
	return list
}

func (m message) row(columns int) []*string {
	row := make([]*string, columns)
	m.Next(2)
	for at := range row {
		if size := int32(m.number(4)); size >= 0 {
			text := string(m.Next(int(size)))
			row[at] = &text
		}
	}
	return row
}

// cancel asks, on this new connection, that the statement of the session with a key is stopped.
func (p *Conn) cancel(ctx context.Context, key string) {
	deadline, _ := ctx.Deadline()
	_ = p.conn.SetDeadline(deadline)
	if p.send("", "\x04\xd2\x16\x2e"+key) == nil {
		_, _ = p.in.ReadByte() // the server hangs up when it has acted
	}
}
