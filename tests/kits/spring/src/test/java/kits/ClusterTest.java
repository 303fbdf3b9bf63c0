package kits;

import static org.junit.jupiter.api.Assertions.assertEquals;

import nacre.junit.NacreCluster;
import nacre.junit.NacreTest;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Value;

@NacreTest(preload = "../data/configs", cluster = true)
class ClusterTest extends Story {
    @Override
    String currency() {
        return "EUR";
    }

    @Test
    void theApplicationKnowsAllMembers(NacreCluster cluster, @Value("${spring.cloud.nacos.server-addr}") String all) {
        assertEquals(cluster.nodes().size(), all.split(",").length);
    }
}
