package config

import "bytes"

// bom is the byte order mark, which programs of Windows write at the beginning of UTF-8.
const bom = "\ufeff"

func withoutBOM(text []byte) []byte { return bytes.TrimPrefix(text, []byte(bom)) }

// wideEncoding returns UTF-16 or UTF-32 for a text that is written so, and "" for any other. Without a byte order
// mark it goes by the first two characters, which in such a text are ASCII.
func wideEncoding(text []byte) string {
	begins := func(mark string) bool { return bytes.HasPrefix(text, []byte(mark)) }
	ascii := func(character, zero byte) bool { return zero == 0 && character >= '\t' && character <= '~' }
	switch {
	case begins("\xff\xfe\x00\x00"), begins("\x00\x00\xfe\xff"):
		return "UTF-32"
	case begins("\xff\xfe"), begins("\xfe\xff"):
		return "UTF-16"
	case len(text) < 4:
	case ascii(text[0], text[1]) && ascii(text[2], text[3]), ascii(text[1], text[0]) && ascii(text[3], text[2]):
		return "UTF-16"
	}
	return ""
}
