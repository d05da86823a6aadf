<?xml version="1.0"?>
<resource-agent name="disks" version="1.0">
  <version>1.1</version>
  <longdesc lang="en">Starts and promotes the DRBD resources of all disks of a pool together.
It runs as a promotable clone, and needs the files that "tarn ha setup" writes.</longdesc>
  <shortdesc lang="en">The replicated disks of a pool</shortdesc>
  <parameters>
    <parameter name="pool" required="1" unique-group="pool">
      <longdesc lang="en">The name of the ZFS pool.</longdesc>
      <shortdesc lang="en">ZFS pool</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="disks" required="1">
      <longdesc lang="en">The number of disks on each host.</longdesc>
      <shortdesc lang="en">Number of disks</shortdesc>
      <content type="integer"/>
    </parameter>
  </parameters>
  <actions>
    <action name="start" timeout="240s"/>
    <action name="stop" timeout="240s"/>
    <action name="promote" timeout="240s"/>
    <action name="demote" timeout="240s"/>
    <action name="monitor" timeout="240s" interval="15s" role="Promoted" depth="0"/>
    <action name="monitor" timeout="240s" interval="16s" role="Unpromoted" depth="0"/>
    <action name="validate-all" timeout="20s"/>
    <action name="meta-data" timeout="5s"/>
  </actions>
</resource-agent>
