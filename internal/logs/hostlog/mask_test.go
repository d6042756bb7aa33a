package hostlog

import "testing"

func TestChangedSettingsAreMasked(t *testing.T) {
	for text, want := range map[string]string{
		`LOG: parameter "app.jwt_secret" changed to "s"`:         `LOG: parameter "app.jwt_secret" changed to ********`,
		`INFO: Changed app.token from 'a' to 'b'`:                `INFO: Changed app.token from ********`,
		`INFO: Changed archive_command from 'a' to 'b --key k'`:  `INFO: Changed archive_command from ********`,
		`LOG: parameter "work_mem" changed to "8MB"`:             `LOG: parameter "work_mem" changed to "8MB"`,
		`INFO: Changed max_connections from '200' to '300' (re)`: `INFO: Changed max_connections from '200' to '300' (re)`,
	} {
		if got := MaskPasswords(text); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}
