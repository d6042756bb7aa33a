package patroni

import "testing"

// Anyone who can set the extension path can have a database owner run their script as a superuser.
func TestExtensionPathsArePinned(t *testing.T) {
	for version, want := range map[int]string{15: "extension_destdir", 17: "extension_destdir", 18: "extension_control_path"} {
		set := commandSettings(version)
		_, destdir := set["extension_destdir"]
		_, path := set["extension_control_path"]
		if _, ok := set[want]; !ok || destdir && path {
			t.Errorf("PostgreSQL %d: %v", version, set)
		}
	}
}
