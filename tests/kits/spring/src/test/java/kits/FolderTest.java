package kits;

import nacre.junit.NacreTest;

@NacreTest(preload = "../data/configs")
class FolderTest extends Story {
    @Override
    String currency() {
        return "EUR";
    }
}
