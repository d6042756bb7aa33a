// Package inputtest saves text as users' editors do, for tests of the readers.
package inputtest

import (
	"encoding/binary"
	"strings"
	"unicode/utf16"
)

// Forms returns the ways to save a text that every reader must accept, by name.
func Forms(text string) map[string]string {
	crlf := strings.ReplaceAll(text, "\n", "\r\n")
	return map[string]string{
		"UTF-8": text, "CRLF": crlf, "BOM": "\ufeff" + text, "BOM and CRLF": "\ufeff" + crlf,
		"UTF-16LE": UTF16("\ufeff"+crlf, binary.LittleEndian), "UTF-16BE": UTF16("\ufeff"+text, binary.BigEndian),
	}
}

// UTF16 encodes a text. It adds no byte order mark.
func UTF16(text string, order binary.AppendByteOrder) string {
	var saved []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		saved = order.AppendUint16(saved, unit)
	}
	return string(saved)
}
