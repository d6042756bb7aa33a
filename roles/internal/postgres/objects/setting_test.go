package objects

import "testing"

func TestAListOfARoleIsSetByElements(t *testing.T) {
	settings := parseSection(t, "roles: [{name: app, settings: {search_path: [$user, public]}}]").managedScopes()[0]
	if _, values := settings.planSQL(nil); values["v0_0"] != "$user" || values["v0_1"] != "public" {
		t.Errorf("%q", values)
	}
	if text, _ := settings.planSQL(map[string]string{"search_path": `"$user", public`}); text != "" {
		t.Errorf("a second run: %s", text)
	}
}
