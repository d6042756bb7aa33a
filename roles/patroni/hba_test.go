package patroni

import "testing"

// Whoever says where extensions lie has a script of his own run as a superuser,
// by any owner of a database.
func TestPlacesOfExtensionsArePinned(t *testing.T) {
	for version, want := range map[int]string{15: "extension_destdir", 17: "extension_destdir", 18: "extension_control_path"} {
		set := commands(version)
		_, destdir := set["extension_destdir"]
		_, path := set["extension_control_path"]
		if _, ok := set[want]; !ok || destdir && path {
			t.Errorf("PostgreSQL %d: %v", version, set)
		}
	}
}
