// Package expiredca lets roles know that the CA on their host has expired. The members then reject each other's new
// connections, so no gate can pass until the CA is replaced.
package expiredca

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"time"

	"github.com/pgrun/pgrun/internal/host/checkmode"
	"github.com/pgrun/pgrun/modules"
)

// RenewedMarker exists from the renewal of an expired CA certificate until etcd has loaded the new one. A reboot, which
// restarts etcd, removes it.
const RenewedMarker = "/run/pgrun-ca-renewed"

// IsIn reports whether the first CA in a file has expired. During a rotation that is the old CA. It ignores the changes
// that check mode predicts. A file that cannot be read proves nothing, so the gates stay in force.
func IsIn(ctx context.Context, r modules.Reader, path string) bool {
	r, _ = checkmode.Now(r)
	text, _ := r.ReadFile(ctx, path, 0)
	block, _ := pem.Decode(text)
	if block == nil {
		return false
	}
	c, err := x509.ParseCertificate(block.Bytes)
	return err == nil && time.Now().After(c.NotAfter)
}
