package openpgp

import "strings"

// Fingerprints returns the fingerprints of all primary keys in a key file, armoured or binary.
func Fingerprints(file []byte) ([]string, error) {
	rest, err := allPackets(file)
	if err != nil {
		return nil, err
	}
	var list []string
	for len(rest) > 0 {
		kind, body, after, err := splitPacket(rest)
		if err != nil {
			return nil, err
		}
		switch kind {
		case packetSecretKey, packetSecretSubkey:
			return nil, errSecret
		case packetPublicKey:
			found, err := computeFingerprint(body)
			if err != nil {
				return nil, err
			}
			list = append(list, found)
		}
		rest = after
	}
	if len(list) == 0 {
		return nil, errNoKey
	}
	return list, nil
}

// allPackets decodes every armoured block of a file.
func allPackets(file []byte) ([]byte, error) {
	if !isArmoured(file) {
		return file, nil
	}
	var all []byte
	for block := range strings.SplitAfterSeq(string(file), armorEnd) {
		if strings.TrimSpace(block) == "" {
			continue
		}
		packets, err := decodeKeyFile(block)
		if err != nil {
			return nil, err
		}
		all = append(all, packets...)
	}
	return all, nil
}
