// Package pgwiretest stands in for PostgreSQL in tests.
package pgwiretest

import (
	"encoding/binary"
	"io"
	"net"
	"strings"
)

// Answer returns the messages that answer a query. Each is its kind, and then its body.
type Answer func(database, sql string) []string

// Value is a reply of one row, whose column n has the type integer.
func Value(text string) []string {
	return []string{
		"T\x00\x01n\x00......\x00\x00\x00\x17........",
		"D\x00\x01" + string(binary.BigEndian.AppendUint32(nil, uint32(len(text)))) + text,
		"CSELECT 1\x00",
	}
}

// Serve serves one session without TLS. It asks for the password, if there is one.
func Serve(conn net.Conn, password string, answer Answer) {
	defer conn.Close()
	start := receive(conn, 0)
	if start == "\x04\xd2\x16\x2f" {
		_, _ = io.WriteString(conn, "N")
		start = receive(conn, 0)
	}
	_, database, _ := strings.Cut(start, "\x00database\x00")
	database, _, _ = strings.Cut(database, "\x00")
	if password != "" {
		if send(conn, "R\x00\x00\x00\x03"); receive(conn, 1) != "p"+password+"\x00" {
			send(conn, "EMpassword authentication failed\x00\x00")
			return
		}
	}
	send(conn, "R\x00\x00\x00\x00")
	for {
		send(conn, "ZI")
		sql, asked := strings.CutPrefix(receive(conn, 1), "Q")
		if !asked {
			return
		}
		send(conn, answer(database, strings.TrimSuffix(sql, "\x00"))...)
	}
}

// send ignores errors: the next receive ends the session.
func send(conn net.Conn, messages ...string) {
	for _, m := range messages {
		_, _ = conn.Write(append(binary.BigEndian.AppendUint32([]byte(m[:1]), uint32(len(m)+3)), m[1:]...))
	}
}

// receive returns a message's kind, which has so many bytes, and its body. It returns "" at the end.
func receive(conn net.Conn, kind int) string {
	head := make([]byte, kind+4)
	if _, err := io.ReadFull(conn, head); err != nil {
		return ""
	}
	body, _ := io.ReadAll(io.LimitReader(conn, int64(binary.BigEndian.Uint32(head[kind:]))-4))
	return string(head[:kind]) + string(body)
}
