package redact

import "testing"

func TestTheNameOfAStoredSecretIsNoSecret(t *testing.T) {
	for line, reveals := range map[string]bool{
		"password: !ssm /pgrun/main/superuser_password":                                     false,
		"password: !secretsmanager 'prod/db#password'":                                      false,
		"ca_key: !secretsmanager arn:aws:secretsmanager:eu-west-1:123456789012:secret:ca-1": false,
		"{ca_key: !ssm /pgrun/ca, password: correct-horse}":                                 true,
	} {
		if (Revealing([]byte(line)) > 0) != reveals {
			t.Errorf("%s: want %t", line, reveals)
		}
	}
}

func TestAPublicSSHKeyRevealsNothing(t *testing.T) {
	const key = "ssh-rsa AAAAB3NzaC1yc2E+xPwDq8= alice@example.com"
	for text, want := range map[string]int{"  - " + key: 0, "ssh_keys: [" + key + "]": 0, "password: " + key: 1} {
		if got := Revealing([]byte(text)); got != want {
			t.Errorf("%s: line %d", text, got)
		}
	}
}
