package kits;

import nacre.junit.NacreTest;
import org.junit.jupiter.api.TestInstance;

/** With this life cycle, Spring starts the application before JUnit calls the kit. */
@NacreTest(preload = "../data/dump.sql")
@TestInstance(TestInstance.Lifecycle.PER_CLASS)
class DumpTest extends Story {
    @Override
    String currency() {
        return "CNY";
    }
}
