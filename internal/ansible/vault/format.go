// Package vault reads and writes ansible-vault formats 1.1 and 1.2, and finds the matching password.
package vault

import (
	"bufio"
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode"

	"golang.org/x/text/runes"
	"golang.org/x/text/transform"

	"github.com/pgrun/pgrun/internal/base/inputfile"
)

// DefaultLabel is the vault id of a password that was given without one. It is not written to the header.
const DefaultLabel = "default"

const (
	// MaxFile limits a file that is read whole, such as a vault.
	MaxFile = 512 << 20
	// MaxPlain limits what is encrypted, so that its vault is within MaxFile.
	MaxPlain = 100 << 20
	// maxGrowth bounds how much larger a vault is than its content. It has four digits for each byte, and line ends.
	maxGrowth = 5
)

const (
	magic      = "$ANSIBLE_VAULT;"
	keySize    = 32
	iterations = 10000
	lineWidth  = 80
)

var (
	errDamaged       = errors.New("the vault is damaged: lines are missing or changed; restore it, or encrypt it again")
	errWrongPassword = errors.New("wrong password")
)

// IsEncrypted reports whether text starts with the ansible-vault header.
func IsEncrypted(text []byte) bool {
	start := text[:min(len(text), 4*len(magic))]
	return bytes.HasPrefix(inputfile.Decode(start), []byte(magic))
}

// ReadFile reads a file of at most limit bytes, or a vault that is large enough for as many. It does not decrypt. Its
// errors do not include the path.
func ReadFile(path string, limit int64) ([]byte, error) {
	saved, err := inputfile.Read(path, maxGrowth*limit)
	if errors.Is(err, inputfile.ErrLarge) || int64(len(saved)) > limit && !IsEncrypted(saved) {
		return nil, inputfile.CheckSize(limit+1, limit)
	}
	return saved, err
}

// envelope holds the parsed parts of a vault.
type envelope struct {
	label           string
	salt, mac, data []byte
}

// parseEnvelope parses a vault. The body after the header is hex-encoded. Decoded, it consists of three lines, each
// hex-encoded again: salt, HMAC and data.
func parseEnvelope(text []byte) (envelope, error) {
	body := bufio.NewReader(inputfile.NewDecoder(text))
	header, _ := body.ReadString('\n') // a vault that ends here counts as damaged
	fields := strings.Split(strings.TrimSpace(header), ";")
	if len(fields) < 3 || fields[1] != "1.1" && fields[1] != "1.2" || fields[2] != "AES256" {
		return envelope{}, errors.New("the first line is not a vault header of format 1.1 or 1.2, such as " +
			magic + "1.1;AES256")
	}
	inner, err := decodeBody(body, len(text)/2)
	if err != nil {
		return envelope{}, errDamaged
	}
	var parts [][]byte
	for _, line := range bytes.SplitN(inner, []byte("\n"), 3) {
		part, err := hex.AppendDecode(nil, line)
		if err != nil {
			return envelope{}, errDamaged
		}
		parts = append(parts, part)
	}
	if len(parts) != 3 || len(parts[2]) == 0 || len(parts[2])%aes.BlockSize != 0 {
		return envelope{}, errDamaged
	}
	e := envelope{label: DefaultLabel, salt: parts[0], mac: parts[1], data: parts[2]}
	if len(fields) > 3 {
		e.label = fields[3]
	}
	return e, nil
}

// decodeBody decodes hex digits and skips white space. The result has at most size bytes.
func decodeBody(body io.Reader, size int) ([]byte, error) {
	inner := bytes.NewBuffer(make([]byte, 0, size+bytes.MinRead))
	_, err := inner.ReadFrom(hex.NewDecoder(transform.NewReader(body, runes.Remove(runes.Predicate(unicode.IsSpace)))))
	return inner.Bytes(), err
}

// Label returns the vault id from the header of a vault.
func Label(text []byte) (string, error) {
	e, err := parseEnvelope(text)
	return e.label, err
}

// keys holds the keys derived from a password and the salt of one vault.
type keys struct {
	stream cipher.Stream
	mac    []byte
}

func deriveKeys(password string, salt []byte) (keys, error) {
	key, err := pbkdf2.Key(sha256.New, password, salt, iterations, 2*keySize+aes.BlockSize)
	if err != nil {
		return keys{}, err
	}
	block, err := aes.NewCipher(key[:keySize])
	if err != nil {
		return keys{}, err
	}
	return keys{stream: cipher.NewCTR(block, key[2*keySize:]), mac: key[keySize : 2*keySize]}, nil
}

func (k keys) computeMAC(data []byte) []byte {
	mac := hmac.New(sha256.New, k.mac)
	mac.Write(data)
	return mac.Sum(nil)
}

func (e envelope) decrypt(password string) ([]byte, error) {
	k, err := deriveKeys(password, e.salt)
	if err != nil {
		return nil, err
	}
	if !hmac.Equal(k.computeMAC(e.data), e.mac) {
		return nil, errWrongPassword
	}
	plain := make([]byte, len(e.data))
	k.stream.XORKeyStream(plain, e.data)
	padding := int(plain[len(plain)-1])
	if padding == 0 || padding > aes.BlockSize {
		return nil, errDamaged
	}
	return plain[:len(plain)-padding], nil
}

// Encrypt encrypts plain in format 1.2 if there is a label, and in format 1.1 otherwise.
func Encrypt(plain []byte, password, label string) ([]byte, error) {
	salt := make([]byte, keySize)
	_, _ = rand.Read(salt) // never fails
	return encryptWithSalt(plain, password, label, salt)
}

func encryptWithSalt(plain []byte, password, label string, salt []byte) ([]byte, error) {
	if strings.ContainsAny(label, ";\r\n") {
		return nil, fmt.Errorf("the vault id %q contains a semicolon or a line break: choose another", label)
	}
	if err := inputfile.CheckSize(int64(len(plain)), MaxPlain); err != nil {
		return nil, fmt.Errorf("the content %w", err)
	}
	k, err := deriveKeys(password, salt)
	if err != nil {
		return nil, err
	}
	padding := aes.BlockSize - len(plain)%aes.BlockSize
	data := slices.Concat(plain, bytes.Repeat([]byte{byte(padding)}, padding))
	k.stream.XORKeyStream(data, data)
	text := []byte(magic + "1.1;AES256\n")
	if label != "" && label != DefaultLabel {
		text = []byte(magic + "1.2;AES256;" + label + "\n")
	}
	// The body is written piece by piece, because it is four times as large as the data.
	const overhead = 512 // for the salt and the HMAC
	out := &lineWriter{text: slices.Grow(text, 4*len(data)+4*len(data)/lineWidth+overhead)}
	body := hex.NewEncoder(out)
	fmt.Fprintf(body, "%x\n%x\n", salt, k.computeMAC(data))
	if _, err := hex.NewEncoder(body).Write(data); err != nil {
		return nil, err
	}
	return append(out.text, '\n'), nil
}

// lineWriter appends to a text in lines of lineWidth. It leaves the last line open.
type lineWriter struct {
	text   []byte
	column int
}

func (w *lineWriter) Write(digits []byte) (int, error) {
	for _, digit := range digits {
		if w.column == lineWidth {
			w.text, w.column = append(w.text, '\n'), 0
		}
		w.text = append(w.text, digit)
		w.column++
	}
	return len(digits), nil
}
