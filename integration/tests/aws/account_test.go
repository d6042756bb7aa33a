//go:build integration

package aws

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/cloud"
	"github.com/pgrun/pgrun/integration/internal/awslab"
	"github.com/pgrun/pgrun/integration/internal/harness"
)

// awaitBootFailure waits for a boot attempt that fails with all these words, and checks that journald has them too.
func awaitBootFailure(t *testing.T, i *cloud.Instance, words ...string) {
	t.Helper()
	awslab.AwaitLogLine(t, i, 2*time.Minute, fmt.Sprintf("a failed boot with %q", words), func(e harness.Event) bool {
		lacks := slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(e.Why, word) })
		return e.Event == "boot" && !e.OK && !lacks
	})
	for _, word := range words {
		harness.Eventually(t, 0, func(ctx context.Context) error {
			_, err := i.Host.Exec(ctx, "sh", "-c", `journalctl --unit=pgrun-build | grep -qF -- "$0"`, word)
			return err
		})
	}
}
