// Package openpgp decides which files are accepted as the signing key of a package source. go-crypto parses them.
package openpgp

import (
	"bytes"
	"errors"
	"fmt"
	"strings"

	"github.com/ProtonMail/go-crypto/openpgp/armor"
	"github.com/ProtonMail/go-crypto/openpgp/packet"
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
	errSecret    = errors.New("it contains a secret key")
	errNoKey     = errors.New("it contains no OpenPGP public key")
	errMalformed = errors.New("it is not an OpenPGP key")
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
	data, err := decodeArmor(file)
	if err != nil {
		return Key{}, err
	}
	key := Key{packets: data}
	if err := visitPackets(data, key.addPacket); err != nil {
		return Key{}, err
	}
	if key.Fingerprint == "" {
		return Key{}, errNoKey
	}
	return key, nil
}

// addPacket accepts or rejects the key's next packet.
func (k *Key) addPacket(p *packet.OpaquePacket) error {
	switch p.Tag {
	case packetSecretKey, packetSecretSubkey:
		return errSecret
	case packetPublicKey:
		if k.Fingerprint != "" {
			return errors.New("it contains more than one key: export only the signing key with `gpg --armor --export " +
				"FINGERPRINT`")
		}
		var err error
		k.Fingerprint, err = readFingerprint(p)
		return err
	case packetPublicSubkey, packetUserID, packetUserAttribute, packetSignature:
		if k.Fingerprint == "" {
			return errors.New("it does not begin with a public key")
		}
		return nil
	}
	return fmt.Errorf("it contains a packet of type %d, which does not belong in a public key: export the key with "+
		"`gpg --armor --export FINGERPRINT`", p.Tag)
}

// Text returns the key in minimal armoured form, which all parsers read the same way.
func (k Key) Text() string {
	var text strings.Builder
	w, _ := armor.Encode(&text, armorType, nil) // writing to memory cannot fail
	_, _ = w.Write(k.packets)
	_ = w.Close()
	return text.String() + "\n"
}

// visitPackets does not use packet.Reader, which skips the packets that it does not know.
func visitPackets(data []byte, visit func(*packet.OpaquePacket) error) error {
	for rest := bytes.NewReader(data); rest.Len() > 0; {
		header := data[len(data)-rest.Len():]
		p, err := packet.NewOpaqueReader(rest).Next()
		if err != nil {
			return errMalformed
		}
		// An indeterminate or partial length (RFC 9580, section 4.2) is not for keys, and apt may split it differently.
		if header[0]&0x43 == 3 || header[0]&0x40 != 0 && header[1] >= 224 && header[1] < 255 {
			return errMalformed
		}
		if err := visit(p); err != nil {
			return err
		}
	}
	return nil
}

// readFingerprint returns the fingerprint of a public key packet.
func readFingerprint(p *packet.OpaquePacket) (string, error) {
	if len(p.Contents) > 0 && p.Contents[0] != 4 && p.Contents[0] != 6 {
		return "", fmt.Errorf("OpenPGP keys of version %d are not supported", p.Contents[0])
	}
	parsed, err := p.Parse()
	if err != nil {
		return "", fmt.Errorf("cannot read its public key: %w", err)
	}
	key, isKey := parsed.(*packet.PublicKey)
	if !isKey {
		return "", errMalformed
	}
	// go-crypto hashes only the fields that it has parsed, but apt gets the whole packet.
	var hashed, whole bytes.Buffer
	if err := errors.Join(key.Serialize(&hashed), p.Serialize(&whole)); err != nil {
		return "", fmt.Errorf("cannot read its public key: %w", err)
	}
	if !bytes.Equal(hashed.Bytes(), whole.Bytes()) {
		return "", errMalformed
	}
	return fmt.Sprintf("%X", key.Fingerprint), nil
}
