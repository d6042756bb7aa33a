// Package openpgp parses the signing keys of package sources.
package openpgp

import (
	"bytes"
	"crypto/sha1" // the fingerprint of a version 4 key
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
)

// armorHeader is a line such as "Comment: x".
var armorHeader = regexp.MustCompile(`^[A-Za-z]+:( .*)?$`)

const (
	armorBegin = "-----BEGIN PGP PUBLIC KEY BLOCK-----"
	armorEnd   = "-----END PGP PUBLIC KEY BLOCK-----"
)

// The packet types that make up a public key (RFC 9580, section 5).
const (
	packetSignature     = 2
	packetSecretKey     = 5
	packetPublicKey     = 6
	packetSecretSubkey  = 7
	packetUserID        = 13
	packetPublicSubkey  = 14
	packetUserAttribute = 17
)

var (
	errSecret = errors.New("it contains a secret key")
	errNoKey  = errors.New("it contains no OpenPGP public key")
)

// Key is one OpenPGP public key. It holds only packets that belong to the key.
type Key struct {
	Fingerprint string // of the primary key, in uppercase hex
	packets     []byte
}

// Parse parses an OpenPGP key file, armoured or binary, that contains exactly one public key. Always give apt the
// result of Text rather than the original file. apt trusts every key in a file, and might find a key that pgrun's
// parser does not see.
func Parse(file []byte) (Key, error) {
	key := Key{packets: file}
	if isArmoured(file) {
		var err error
		if key.packets, err = decodeKeyFile(string(file)); err != nil {
			return Key{}, err
		}
	}
	for rest := key.packets; len(rest) > 0; {
		kind, body, after, err := splitPacket(rest)
		if err != nil {
			return Key{}, err
		}
		if err := key.addPacket(kind, body); err != nil {
			return Key{}, err
		}
		rest = after
	}
	if key.Fingerprint == "" {
		return Key{}, errNoKey
	}
	return key, nil
}

// addPacket accepts or rejects the key's next packet.
func (k *Key) addPacket(kind int, body []byte) error {
	switch kind {
	case packetSecretKey, packetSecretSubkey:
		return errSecret
	case packetPublicKey:
		if k.Fingerprint != "" {
			return errors.New("it contains more than one key: export only the signing key with `gpg --armor --export " +
				"FINGERPRINT`")
		}
		var err error
		k.Fingerprint, err = computeFingerprint(body)
		return err
	case packetPublicSubkey, packetUserID, packetUserAttribute, packetSignature:
		if k.Fingerprint == "" {
			return errors.New("it does not begin with a public key")
		}
		return nil
	}
	return fmt.Errorf("it contains a packet of type %d, which does not belong in a public key: export the key with "+
		"`gpg --armor --export FINGERPRINT`", kind)
}

// Text returns the key in minimal armoured form, which all parsers read the same way.
func (k Key) Text() string {
	var text strings.Builder
	text.WriteString(armorBegin + "\n\n")
	for data := range slices.Chunk(k.packets, 48) { // 64 characters a line
		text.WriteString(base64.StdEncoding.EncodeToString(data) + "\n")
	}
	sum := binary.BigEndian.AppendUint32(nil, armorChecksum(k.packets))
	text.WriteString("=" + base64.StdEncoding.EncodeToString(sum[1:]) + "\n" + armorEnd + "\n")
	return text.String()
}

// armorChecksum returns the CRC-24 that follows armoured data (RFC 9580, section 6.1.1).
func armorChecksum(data []byte) uint32 {
	sum := uint32(0xb704ce)
	for _, b := range data {
		sum ^= uint32(b) << 16
		for range 8 {
			if sum <<= 1; sum&0x1000000 != 0 {
				sum ^= 0x1864cfb
			}
		}
	}
	return sum & 0xffffff
}

func isArmoured(key []byte) bool { return bytes.Contains(key, []byte(armorBegin)) }

// decodeKeyFile decodes a file that consists of exactly one armoured block. It rejects a file that other parsers would
// read differently: such a file may have been tampered with.
func decodeKeyFile(text string) ([]byte, error) {
	block, err := onlyBlock(strings.ReplaceAll(text, "\r\n", "\n"))
	if err != nil {
		return nil, err
	}
	head, body, found := strings.Cut(block, "\n\n")
	if !found {
		return nil, errors.New("the armoured key has no empty line before its data")
	}
	for i, line := range strings.Split(head, "\n") {
		if i == 0 && line != "" || i > 0 && !armorHeader.MatchString(line) {
			return nil, fmt.Errorf("the armoured key begins with %.40q, which is neither a header as in \"Comment: x\" nor an empty line", line)
		}
	}
	return decodeArmor(body)
}

// onlyBlock returns the text between the BEGIN and END lines. The file must contain exactly one armoured block.
func onlyBlock(text string) (string, error) {
	outside, after, _ := strings.Cut(text, armorBegin)
	block, rest, found := strings.Cut(after, armorEnd)
	switch {
	case strings.TrimSpace(outside) != "", strings.TrimSpace(rest) != "" && !strings.HasPrefix(strings.TrimSpace(rest), armorBegin):
		return "", errors.New("there is text outside the armoured key: remove it")
	case strings.TrimSpace(rest) != "":
		return "", errors.New("it contains more than one armoured block: keep only one")
	case !found:
		return "", errors.New("the armoured key has no END line")
	}
	return block, nil
}

func decodeArmor(body string) ([]byte, error) {
	var digits strings.Builder
	lines := strings.Split(strings.TrimSuffix(body, "\n"), "\n")
	for i, line := range lines {
		switch {
		case strings.TrimSpace(line) == "":
			return nil, errors.New("the armoured key has an empty line in its data")
		case line[0] != '=':
			digits.WriteString(strings.TrimRight(line, " \t"))
		case i < len(lines)-1:
			return nil, errors.New("the armoured key has data after its checksum")
		}
	}
	data, err := base64.StdEncoding.Strict().DecodeString(digits.String())
	if err != nil {
		return nil, fmt.Errorf("cannot decode the armoured key: %w", err)
	}
	return data, nil
}

// splitPacket splits off the first packet (RFC 9580, section 4.2).
func splitPacket(data []byte) (tag int, body, rest []byte, err error) {
	bad := errors.New("it is not an OpenPGP key")
	if len(data) < 2 || data[0]&0x80 == 0 {
		return 0, nil, nil, bad
	}
	var head, length int
	if data[0]&0x40 != 0 {
		tag = int(data[0] & 0x3f)
		head, length = newFormatLength(data)
	} else {
		tag = int(data[0]>>2) & 0x0f
		head, length = oldFormatLength(data)
	}
	if head == 0 || length < 0 || length > len(data)-head {
		return 0, nil, nil, bad
	}
	return tag, data[head : head+length], data[head+length:], nil
}

// newFormatLength returns the header and body sizes of a new-format packet. Both are 0 if the data is too short or uses
// partial lengths, which keys never do.
func newFormatLength(data []byte) (head, length int) {
	switch first := data[1]; {
	case first < 192:
		return 2, int(first)
	case first < 224 && len(data) > 2:
		return 3, int(first-192)<<8 + int(data[2]) + 192
	case first == 255 && len(data) > 5:
		return 6, int(binary.BigEndian.Uint32(data[2:]))
	}
	return 0, 0
}

func oldFormatLength(data []byte) (head, length int) {
	switch kind := data[0] & 3; {
	case kind == 0:
		return 2, int(data[1])
	case kind == 1 && len(data) > 2:
		return 3, int(binary.BigEndian.Uint16(data[1:]))
	case kind == 2 && len(data) > 4:
		return 5, int(binary.BigEndian.Uint32(data[1:]))
	}
	return 0, 0
}

// computeFingerprint hashes a public key packet. The algorithm depends on the key version.
func computeFingerprint(body []byte) (string, error) {
	if len(body) == 0 || len(body) > 1<<16-1 { // a version 4 key has a two-byte length
		return "", errors.New("it is not an OpenPGP key")
	}
	switch body[0] {
	case 4:
		head := []byte{0x99, byte(len(body) >> 8), byte(len(body))}
		return fmt.Sprintf("%X", sha1.Sum(append(head, body...))), nil
	case 6:
		head := binary.BigEndian.AppendUint32([]byte{0x9b}, uint32(len(body))) // a packet is below 4 GiB
		return fmt.Sprintf("%X", sha256.Sum256(append(head, body...))), nil
	}
	return "", fmt.Errorf("OpenPGP keys of version %d are not supported", body[0])
}
