package pooler

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/internal/pg/pgclient"
)

func TestPauseWaitsForLoginsAndTransactions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, login := range []time.Duration{0, time.Second, time.Hour} {
			began, sent := time.Now(), time.Duration(-1)
			err := pauseBetweenLogins(t.Context(), func(ctx context.Context, command string) (pgclient.Reply, error) {
				if command == "PAUSE" {
					sent = time.Since(began)
					<-ctx.Done() // a transaction never ends
					return pgclient.Reply{}, ctx.Err()
				}
				pending := "0"
				if time.Since(began) < login {
					pending = "1"
				}
				return pgclient.Reply{Columns: []pgclient.Column{{Name: "sv_login"}}, Rows: [][]*string{{&pending}}}, nil
			})
			if err != nil || sent != min(login, pauseLoginTimeout) || time.Since(began) != sent+transactionTimeout {
				t.Errorf("with a login of %s, PAUSE came after %s, and the end after %s: %v", login, sent,
					time.Since(began), err)
			}
		}
	})
}
