package main

import (
	"bytes"
	"net/url"
	"time"

	cdx "github.com/CycloneDX/cyclonedx-go"
)

// addSBOM lists the modules that are linked into the binaries and their licenses, in the CycloneDX format.
func (r *release) addSBOM() error {
	var libraries []cdx.Component
	for _, l := range r.libraries {
		libraries = append(libraries, component(cdx.ComponentTypeLibrary, l.path, l.version, l.licenses...))
	}
	tarn := component(cdx.ComponentTypeApplication, module, "v"+r.version, license)
	bom := cdx.NewBOM()
	bom.Metadata = &cdx.Metadata{Timestamp: r.time.Format(time.RFC3339), Component: &tarn}
	bom.Components = &libraries
	var b bytes.Buffer
	err := cdx.NewBOMEncoder(&b, cdx.BOMFileFormatJSON).SetPretty(true).EncodeVersion(bom, cdx.SpecVersion1_5)
	r.out["tarn-"+r.version+".cdx.json"] = b.Bytes()
	return err
}

func component(kind cdx.ComponentType, path, version string, ids ...string) cdx.Component {
	var licenses cdx.Licenses
	for _, id := range ids {
		licenses = append(licenses, cdx.LicenseChoice{License: &cdx.License{ID: id}})
	}
	purl := "pkg:golang/" + path + "@" + url.QueryEscape(version)
	return cdx.Component{BOMRef: purl, Type: kind, Name: path, Version: version, PackageURL: purl, Licenses: &licenses}
}
