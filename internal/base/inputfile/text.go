package inputfile

import (
	"bytes"
	"fmt"
	"io"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// NewDecoder returns a reader of the text that a user has saved. It drops a byte order mark, and converts UTF-16 that
// has one to UTF-8. Any other bytes pass unchanged.
func NewDecoder(saved []byte) io.Reader {
	return transform.NewReader(bytes.NewReader(saved), unicode.BOMOverride(transform.Nop))
}

// Decode returns all the text of NewDecoder.
func Decode(saved []byte) []byte {
	text, _ := io.ReadAll(NewDecoder(saved)) // neither the source nor the decoders can fail
	return text
}

// NULByte is the message for text with a NUL byte, such as UTF-32, or UTF-16 without a byte order mark.
const NULByte = "a NUL byte: this is not a text file, or it needs to be saved as UTF-8"

// DecodeText is like Decode, but refuses a NUL byte. Otherwise a format that ignores unknown lines would ignore all.
func DecodeText(saved []byte) ([]byte, error) {
	text := Decode(saved)
	if before, _, found := bytes.Cut(text, []byte{0}); found {
		return nil, fmt.Errorf("line %d has %s", bytes.Count(before, []byte("\n"))+1, NULByte)
	}
	return text, nil
}

// UnifyLineEnds replaces CRLF and CR with LF.
func UnifyLineEnds(text []byte) []byte {
	return bytes.ReplaceAll(bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n")), []byte("\r"), []byte("\n"))
}

// ReadText reads a file of at most MaxSize bytes by DecodeText. Its errors do not include the path.
func ReadText(path string) ([]byte, error) {
	saved, err := Read(path, MaxSize)
	if err != nil {
		return nil, err
	}
	return DecodeText(saved)
}
