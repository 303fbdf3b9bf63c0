"""Installs and upgrades the chart with three nodes, by the commands of src/guide/helm.md."""

from story import ADMIN, ANONYMOUS, Story


class ThreeNodes(Story):
    def test_a_running_cluster_gets_logins(self):
        self.sh(f"helm install nacre conf/chart --wait --set replicaCount=3,{ANONYMOUS}")
        self.nodes()[1].fill()
        self.follow("Enable authentication")
        self.check_refused("auth.existingSecret=nacre-logins", "First upgrade with auth.mode=none")
        self.follow("Enable authentication", 2)
        self.check_nodes(3, **ADMIN)

    def test_one_node_grows_to_three_and_restores_a_backup(self):
        self.follow("Enable authentication")
        self.follow("Enable authentication", 1)
        self.nodes()[0].fill(**ADMIN)
        self.check_refused("replicaCount=3", "replicaCount has been 1")
        self.follow("Grow from one node to three")
        self.check_nodes(3, **ADMIN)
        self.check_refused("replicaCount=1", "belong to a cluster")
        self.lose_and_restore(**ADMIN)
