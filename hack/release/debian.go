package main

import (
	"fmt"
	"time"
)

// copyright refers to the system's copy of the license, as section 12.5 of the Debian policy requires.
const copyright = `Tarn, ` + homepage + `

Copyright %d The Tarn authors

Tarn is licensed under the Apache License, Version 2.0. On Debian systems, its
text is in /usr/share/common-licenses/Apache-2.0.

The program includes libraries under their own licenses. Their copyright
notices and licenses are in ` + docDir + `/` + noticesName + `.
`

const changelog = `tarn (%s) unstable; urgency=medium

  * See CHANGELOG.md in this directory.

 -- ` + maintainer + `  %s
`

// debianFiles returns the files that the Debian policy requires of a package.
func (r *release) debianFiles() (files, error) {
	version, prerelease := r.packageVersion()
	if prerelease != "" {
		version += "~" + prerelease
	}
	log, err := compress(fmt.Appendf(nil, changelog, version, r.time.Format(time.RFC1123Z)))
	return files{docDir + "/changelog.gz": log, docDir + "/copyright": fmt.Appendf(nil, copyright, r.time.Year())}, err
}
