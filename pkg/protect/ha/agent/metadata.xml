<?xml version="1.0"?>
<resource-agent name="pool" version="1.0">
  <version>1.1</version>
  <longdesc lang="en">Imports a ZFS pool and waits until Tarn announces it to the nodes. A stop drains and exports the pool.
tarn.service must run on all hosts, with the directory enabled. The cluster must have fencing.</longdesc>
  <shortdesc lang="en">A ZFS pool that Tarn serves</shortdesc>
  <parameters>
    <parameter name="pool" required="1" unique-group="pool">
      <longdesc lang="en">The name of the ZFS pool.</longdesc>
      <shortdesc lang="en">ZFS pool</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="devices">
      <longdesc lang="en">The devices or directories in which zpool import searches, separated by spaces.
With DRBD, list the DRBD devices, because ZFS would also find the disks below them.</longdesc>
      <shortdesc lang="en">Devices of the pool</shortdesc>
      <content type="string" default=""/>
    </parameter>
    <parameter name="nfs_locks">
      <longdesc lang="en">Starts and stops the NFS server with the pool, so that locks survive a move.
This needs the systemd drop-ins that "tarn ha setup" writes.</longdesc>
      <shortdesc lang="en">Keep NFS locks</shortdesc>
      <content type="boolean" default="false"/>
    </parameter>
    <parameter name="grace">
      <longdesc lang="en">How long the pool may be unserved before monitor fails, and how long stop tries to drain it.
The timeout of monitor must be longer, and that of stop more than twice as long.</longdesc>
      <shortdesc lang="en">Tolerated outage of the daemon</shortdesc>
      <content type="string" default="2m"/>
    </parameter>
    <parameter name="config">
      <longdesc lang="en">The configuration file of the daemon.</longdesc>
      <shortdesc lang="en">Configuration file</shortdesc>
      <content type="string" default="/etc/tarn/tarn.yaml"/>
    </parameter>
  </parameters>
  <actions>
    <action name="start" timeout="600s"/>
    <action name="stop" timeout="360s"/>
    <action name="monitor" timeout="180s" interval="20s" depth="0"/>
    <action name="validate-all" timeout="20s"/>
    <action name="meta-data" timeout="5s"/>
  </actions>
</resource-agent>
