package openpgp

import (
	"bytes"

	"github.com/ProtonMail/go-crypto/openpgp/packet"
)

// Fingerprints returns the fingerprints of all primary keys in a key file, armoured or binary.
func Fingerprints(file []byte) ([]string, error) {
	var list []string
	add := func(p *packet.OpaquePacket) error {
		switch p.Tag {
		case packetSecretKey, packetSecretSubkey:
			return errSecret
		case packetPublicKey:
			found, err := readFingerprint(p)
			list = append(list, found)
			return err
		}
		return nil
	}
	for block := range bytes.SplitAfterSeq(file, []byte(armorEnd)) {
		if len(bytes.TrimSpace(block)) == 0 {
			continue
		}
		data, err := decodeArmor(block)
		if err != nil {
			return nil, err
		}
		if err := visitPackets(data, add); err != nil {
			return nil, err
		}
	}
	if len(list) == 0 {
		return nil, errNoKey
	}
	return list, nil
}
