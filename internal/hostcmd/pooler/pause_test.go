package pooler

import (
	"context"
	"strings"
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

func TestPauseDoesNotWaitForSessions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		toReply := func(columns string, rows ...string) (reply pgclient.Reply, _ error) {
			for name := range strings.FieldsSeq(columns) {
				reply.Columns = append(reply.Columns, pgclient.Column{Name: name})
			}
			for _, row := range rows {
				var values []*string
				for value := range strings.FieldsSeq(row) {
					values = append(values, &value)
				}
				reply.Rows = append(reply.Rows, values)
			}
			return reply, nil
		}
		began := time.Now()
		err := pauseBetweenLogins(t.Context(), func(ctx context.Context, command string) (pgclient.Reply, error) {
			switch {
			case command == "PAUSE":
				<-ctx.Done()
				return pgclient.Reply{}, ctx.Err()
			case command == "SHOW STATE":
				return toReply("key value", "paused yes")
			case time.Since(began) < time.Second:
				return toReply("pool_mode sv_active", "session 3", "transaction 1")
			}
			return toReply("pool_mode sv_active", "session 3", "transaction 0")
		})
		if took := time.Since(began); err != nil || took != time.Second {
			t.Errorf("the pause took %s, and the last transaction one second: %v", took, err)
		}
	})
}
