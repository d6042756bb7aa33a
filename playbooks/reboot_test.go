package playbooks

import "slices"

func withReboots(catalog Catalog) Catalog {
	i := slices.IndexFunc(catalog, func(role CatalogRole) bool { return role.Name == "os" })
	for _, name := range []string{"rebooted", "reboot", "download-updates", "update", "close-reboots"} {
		catalog[i].Actions = append(catalog[i].Actions,
			CatalogAction{Name: name, Takes: []string{"outage", "release", "reindex"}})
	}
	return catalog
}
