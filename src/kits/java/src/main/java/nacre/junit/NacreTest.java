package nacre.junit;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Inherited;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;
import org.junit.jupiter.api.extension.ExtendWith;

/**
 * Passes a running node to each parameter of the type {@link Nacre}, or a cluster to each of the type
 * {@link NacreCluster}, and prints the journal if a test fails.
 *
 * <p>Each test gets a new node, unless its class has asked for one first: in a constructor, in a {@code BeforeAll}
 * method, or for the application of a {@code SpringBootTest}. Then all tests of the class share that one, which
 * is healed and started after each. The annotation that is closest to a test counts.
 */
@Documented
@Inherited
@Retention(RetentionPolicy.RUNTIME)
@Target({ElementType.TYPE, ElementType.METHOD})
@ExtendWith(NacreExtension.class)
public @interface NacreTest {
    /** A folder, a ZIP file or an SQL dump with the first configurations, such as {@code src/test/configs}. */
    String preload() default "";

    /** Properties of the node, each as {@code name=value}. */
    String[] properties() default {};

    /** Further words for the node's command line. */
    String[] flags() default {};

    /** Whether the application of a {@code SpringBootTest} gets a cluster of three in place of a single node. */
    boolean cluster() default false;
}
