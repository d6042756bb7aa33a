package pooler

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/internal/pg/pgclient"
)

func TestReconnectWaitsForAPendingLogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, login := range []time.Duration{0, time.Second, time.Hour} {
			began, sent := time.Now(), time.Duration(-1)
			err := reconnectBetweenLogins(t.Context(), func(_ context.Context, command string) (pgclient.Reply, error) {
				pending := "0"
				if command == "RECONNECT" {
					sent = time.Since(began)
				} else if time.Since(began) < login {
					pending = "1"
				}
				return pgclient.Reply{Columns: []pgclient.Column{{Name: "sv_login"}}, Rows: [][]*string{{&pending}}}, nil
			})
			if err != nil {
				t.Fatal(err)
			}
			if sent != min(login, loginTimeout) {
				t.Errorf("with a login of %s, RECONNECT came after %s", login, sent)
			}
		}
	})
}
