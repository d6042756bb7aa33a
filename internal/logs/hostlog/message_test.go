package hostlog

import "testing"

func TestRejectedLogins(t *testing.T) {
	const failed = `connection to server at "db1", port 5432 failed: `
	for text, want := range map[string]bool{
		`FATAL:  password authentication failed for user "replicator"`:                         true,
		`FATAL:  Passwort-Authentifizierung für Benutzer »replicator« fehlgeschlagen`:          true,
		"FATAL:  Passwort-Authentifizierung f\xfcr Benutzer \xbbreplicator\xab":                true,
		`FATAL:  authentification par mot de passe échouée pour l'utilisateur  « replicator »`: true,
		`ВАЖНО:  пользователь "replicator" не прошёл проверку подлинности (по паролю)`:         true,
		`FATAL:  das Datenbanksystem startet`:                                                  false,
		`FATAL:  password authentication failed for user "replicator2"`:                        false,
		`ERROR:  replication slot "replicator" does not exist`:                                 false,
	} {
		if IsLoginRejected(failed+text, "replicator") != want {
			t.Errorf("%s: want %v", text, want)
		}
	}
}
